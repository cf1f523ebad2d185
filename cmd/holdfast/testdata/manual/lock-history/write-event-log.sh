export TZ=UTC
cat >night.log <<'end'
{"id":41,"type":"granted","key":"deploy","uid":"ci-7","mode":"exclusive","version":41,"exp":60000,"time":"2026-03-01T02:10:04.112Z"}
{"id":42,"type":"granted","key":"deploy","uid":"ci-8","mode":"exclusive","version":42,"exp":60000,"time":"2026-03-01T02:10:09.530Z"}
end
