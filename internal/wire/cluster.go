package wire

import (
	"github.com/go-json-experiment/json"

	"holdfast"
)

func AppendCluster(out []byte, c holdfast.Cluster) []byte {
	b, err := json.Marshal(c)
	if err != nil {
		panic(err) // Marshal fails only on invalid UTF-8, which node settings never contain
	}
	return append(out, b...)
}
