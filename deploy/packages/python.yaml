# The nFPM configuration of the Python client's package for Debian and its derivatives.
# script/packages.sh sets the variables.
name: python3-holdfast-lock
arch: all
platform: linux
version: $VERSION
section: python
maintainer: Holdfast <holdfast@localhost>
description: Client of Holdfast, a distributed lock service
license: GPL-3.0-only
depends:
  - python3 (>= 3.11)
contents:
  - src: clients/python/holdfast_lock/*.py
    dst: /usr/lib/python3/dist-packages/holdfast_lock/
  - src: clients/python/holdfast_lock/py.typed
    dst: /usr/lib/python3/dist-packages/holdfast_lock/py.typed
  - src: LICENSE
    dst: /usr/share/doc/python3-holdfast-lock/copyright
