sudo() { :; }
# The package creates the settings file with mode 600.
for i in 1 2 3; do install -m 600 /dev/null n$i/.env && here $i <etc/holdfast.env >n$i/.env; done
background() { (cd "$1" && exec holdfast serve) >"$1.log" 2>&1 & servers="$servers $!"; }
