# The nFPM configuration of the packages for Debian, Red Hat, Alpine and their derivatives.
# script/packages.sh sets the variables, and stages the files of `make install` under $ROOT.
name: holdfast
arch: $ARCH
platform: linux
version: $VERSION
section: net
maintainer: Holdfast <holdfast@localhost>
description: Distributed lock service with fencing tokens
license: GPL-3.0-only
contents:
  # These entries match files instead of directory trees. A package owns the directories of a tree,
  # and rpm rejects a package that claims /usr/bin.
  - src: $ROOT/usr/bin/*
    dst: /usr/bin/
    expand: true
  - src: $ROOT/usr/lib/systemd/system/*
    dst: /usr/lib/systemd/system/
    expand: true
  - src: $ROOT/usr/share/bash-completion/completions/*
    dst: /usr/share/bash-completion/completions/
    expand: true
  - src: $ROOT/usr/share/fish/vendor_completions.d/*
    dst: /usr/share/fish/vendor_completions.d/
    expand: true
  - src: $ROOT/usr/share/man/man1/*
    dst: /usr/share/man/man1/
    expand: true
  - src: $ROOT/usr/share/holdfast/*
    dst: /usr/share/holdfast/
    expand: true
  # The .deb package omits the configuration file, and after-install.sh creates it instead. If both
  # the user and a new release had changed a packaged file, dpkg would prompt, which fails without
  # a terminal.
  - src: $ROOT/etc/holdfast.env
    dst: /etc/holdfast.env
    type: config|noreplace
    expand: true
    packager: rpm
    file_info:
      mode: 0600
  - src: $ROOT/etc/holdfast.env
    dst: /etc/holdfast.env
    type: config|noreplace
    expand: true
    packager: apk
    file_info:
      mode: 0600
  - src: deploy/holdfast.openrc
    dst: /etc/init.d/holdfast
    packager: apk
    file_info:
      mode: 0755
  - src: $ROOT/_holdfast
    dst: /usr/share/zsh/vendor-completions/_holdfast
    expand: true
    packager: deb
  - src: $ROOT/_holdfast
    dst: /usr/share/zsh/site-functions/_holdfast
    expand: true
    packager: rpm
  - src: $ROOT/_holdfast
    dst: /usr/share/zsh/site-functions/_holdfast
    expand: true
    packager: apk
  - src: $ROOT/copyright
    dst: /usr/share/doc/holdfast/copyright
    expand: true
  - src: $ROOT/THIRD_PARTY_NOTICES
    dst: /usr/share/doc/holdfast/THIRD_PARTY_NOTICES
    expand: true
    file_info:
      mode: 0644
scripts:
  postinstall: deploy/packages/after-install.sh
  preremove: deploy/packages/before-remove.sh
  postremove: deploy/packages/after-remove.sh
apk:
  scripts:
    postupgrade: deploy/packages/after-install.sh
