PATH=$root/usr/bin:$path
take_a_lock "$root$(sed -n 's/^ExecStart=\(.*\) serve$/\1/p' "$root/usr/lib/systemd/system/holdfast.service")"
