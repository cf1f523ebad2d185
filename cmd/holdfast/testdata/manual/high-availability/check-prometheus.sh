mkdir monitoring &&
	cp "$SOURCE/docs/alerts.yml" api/ca.pem prometheus.token prometheus.yml monitoring &&
	promtool check config monitoring/prometheus.yml &&
	curl --fail --cacert api/ca.pem -H "Authorization: Bearer $(cat prometheus.token)" https://127.0.0.2:3000/metrics |
	grep '^holdfast_ready 1'
