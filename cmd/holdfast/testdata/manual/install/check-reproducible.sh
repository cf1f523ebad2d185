cp dist/SHA256SUMS "$HOME/first" &&
	{ make release VERSION=v1.0.0 PLATFORMS=$platform; } 2>&1 &&
	cd dist && cmp SHA256SUMS "$HOME/first"
