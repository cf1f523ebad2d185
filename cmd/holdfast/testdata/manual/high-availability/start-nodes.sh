# The page starts n3 itself, so that the test waits until that node is ready.
background n1
background n2
cd n3
