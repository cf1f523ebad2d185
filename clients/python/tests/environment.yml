# The versions with which `make test-all` repeats test_scheduler_example.py.
dependencies:
  - python=3.13
  - django=6.0.3
  - fastapi=0.109.2
  - gevent=25.9.1
  - gunicorn=25.3.0
  - uvicorn=0.54.0
