redis-cli -p 6380 SET job:import other PX 1000 GET
go/wait | grep importing
