sudo() { :; }
for i in 1 2 3; do here $i <etc/holdfast.env >n$i/.env; done
background() { (cd "$1" && exec holdfast serve) >"$1.log" 2>&1 & servers="$servers $!"; }
