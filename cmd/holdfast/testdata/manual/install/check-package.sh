PATH=$root/usr/bin:$path
ls dist/holdfast_"$release"_*.deb dist/holdfast-"$release"-*.rpm dist/holdfast_"$release"_*.apk &&
	(cd dist && sha256sum -- *holdfast* | sort | diff - <(sort SHA256SUMS)) &&
	dpkg --contents dist/holdfast_"$release"_*.deb | grep /usr/share/doc/holdfast/THIRD_PARTY_NOTICES &&
	take_a_lock "$root$(sed -n 's/^ExecStart=\(.*\) serve$/\1/p' "$root/usr/lib/systemd/system/holdfast.service")"
