dependencies:
  - python=3.12
  - django=6.0.3
  - greenlet=3.5.6
  - psycopg=3.3.3
  - sqlalchemy=2.1.4
