# The commands for root work on files below this directory, and no service is started by systemd.
mkdir -p etc
sudo() {
	set -- "${@//\/etc/$PWD/etc}"
	if [ "$2 $3" = "token new" ]; then
		"$@" | (umask 077 && tee "${!#}.token") # the reader copies each token
	else
		"$@"
	fi
}
make() { :; } # install.md runs it
apt() { :; }
chown() { test "$1" = -R && ls "$3" >/dev/null; }
systemctl() { sed "s|/etc|$PWD/etc|; s|^HOST=.*|HOST=127.0.0.1|" etc/holdfast.env >.env; }
