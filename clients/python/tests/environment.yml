# The current libraries with which `make test-all` repeats the tests. They require Python 3.14 instead
# of 3.15. Celery and mysqlclient are tested only with Debian's Python: conda-forge's mysqlclient
# lacks the plugin for MariaDB's authentication.
dependencies:
  - python=3.14
  - django=6.0.3
  - eventlet=0.40.4
  - fastapi=0.109.2
  - gevent=25.9.1
  - gunicorn=25.1.0
  - pip=26.2.1
  - psycopg=3.3.3
  - psycopg2=2.9.11
  - pymysql=1.2.0
  - setuptools=84.0.0
  - sqlalchemy=2.0.54
  - uvicorn=0.54.0
  - uvloop=0.22.1
  - wheel=0.48.0
