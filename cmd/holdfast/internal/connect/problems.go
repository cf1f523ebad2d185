package connect

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"holdfast/internal/locks/problems"
)

// problemsTimeout limits a request for a server's problems.
const problemsTimeout = 5 * time.Second

// Report is what a server says about its health.
type Report struct {
	problems.Response

	// ClockAhead is how far the server's clock is ahead of this machine's, to within a few seconds.
	// It is nil if the response has no date.
	ClockAhead *time.Duration
}

// Problems asks the given server for its problems.
func (a *Flags) Problems(ctx context.Context, server string) (*Report, error) {
	client, err := a.httpClient()
	if err != nil {
		return nil, err
	}
	// A redirect must not carry the access token to another address.
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	ctx, cancel := context.WithTimeout(ctx, problemsTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(withScheme(server), "/")+"/problems", nil)
	if err != nil {
		return nil, err
	}
	token, err := a.token()
	if err != nil {
		return nil, err
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	var body problems.Response
	err = json.NewDecoder(io.LimitReader(response.Body, 1<<20)).Decode(&body)
	if err != nil || response.StatusCode != http.StatusOK || body.Problems == nil {
		return nil, fmt.Errorf("the response (%s) is not a list of problems", response.Status)
	}
	report := &Report{Response: body}
	if date, err := http.ParseTime(response.Header.Get("Date")); err == nil {
		report.ClockAhead = new(time.Until(date))
	}
	return report, nil
}
