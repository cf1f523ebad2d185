package faults

import (
	"net/http"
	"sync/atomic"

	"holdfast/client"
	"holdfast/internal/access/certs"
)

// countingClient is a Go client without retries that counts its streams. Even such a client resends
// its calls when it replaces a silent stream, and [lincheck.Service] needs to know when it did.
type countingClient struct {
	*client.Client
	transport *countingTransport
}

// newCountingClient returns a countingClient with the credentials of w.
func (w *work) newCountingClient(url string) (*countingClient, error) {
	config, err := certs.Client(certs.Files{CA: w.CA})
	if err != nil {
		return nil, err
	}
	transport := &countingTransport{Transport: &http.Transport{TLSClientConfig: config, Protocols: new(http.Protocols)}}
	transport.Protocols.SetHTTP1(true)
	c, err := client.Options{Patience: -1, Token: w.Token, Transport: transport}.New(url)
	if err != nil {
		return nil, err
	}
	return &countingClient{c, transport}, nil
}

// Reconnects returns how many streams the client has opened after its first.
func (c *countingClient) Reconnects() int64 { return max(0, c.transport.streams.Load()-1) }

type countingTransport struct {
	*http.Transport
	streams atomic.Int64
}

func (t *countingTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.Transport.RoundTrip(request)
	if err == nil && response.StatusCode == http.StatusSwitchingProtocols {
		t.streams.Add(1)
	}
	return response, err
}
