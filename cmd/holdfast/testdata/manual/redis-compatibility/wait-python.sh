redis-cli -p 6380 SET job:import other NX PX 1000
python3 wait.py | grep importing
