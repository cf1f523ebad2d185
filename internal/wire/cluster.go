package wire

import (
	"github.com/go-json-experiment/json"

	"holdfast"
)

func AppendCluster(out []byte, c holdfast.Cluster) []byte {
	b, err := json.Marshal(c)
	if err != nil {
		panic(err) // only invalid UTF-8 fails, and node settings are valid UTF-8
	}
	return append(out, b...)
}
