package fence_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"

	"holdfast"
	"holdfast/fence"
)

// The first owner pauses, its hold expires, the next owner writes, and the first one continues
// as if nothing had happened.
func Example() {
	ctx := context.Background()
	var guard fence.Guard // next to the resource, shared by all its writers
	file := "empty"
	write := func(token holdfast.Token, text string) error {
		return guard.Do(ctx, []holdfast.Token{token}, func() error {
			file = text
			return nil
		})
	}

	// The service has granted these holds in this order.
	first := holdfast.Token{Key: "report.txt", Version: 17}
	second := holdfast.Token{Key: "report.txt", Version: 18}

	fmt.Println("first: ", write(first, "written by the first"))
	// The first owner pauses here, until its hold has expired.
	fmt.Println("second:", write(second, "written by the second"))
	fmt.Println("first: ", write(first, "written by the first again"))
	fmt.Println("file:  ", file)
	// Output:
	// first:  <nil>
	// second: <nil>
	// first:  key "report.txt": version 17 is older than the newest seen, 18
	// file:   written by the second
}

// Handler protects a handler that writes, and SetTokens adds the tokens to the client's requests.
func ExampleHandler() {
	mux := http.NewServeMux()
	mux.Handle("PUT /invoice/{id}", &fence.Handler{
		Gate: new(fence.Guard),
		Keys: func(r *http.Request) []string { return []string{"invoice/" + r.PathValue("id")} },
		Next: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			// Write here. Newer owners are blocked until this handler returns.
		}),
	})
	server := httptest.NewServer(mux)
	defer server.Close()

	put := func(tokens ...holdfast.Token) {
		req, err := http.NewRequest("PUT", server.URL+"/invoice/2031", nil)
		if err != nil {
			panic(err)
		}
		fence.SetTokens(req.Header, tokens...)
		answer, err := http.DefaultClient.Do(req)
		if err != nil {
			panic(err)
		}
		answer.Body.Close()
		fmt.Println(req.Header.Get(fence.Header), "→", answer.Status)
	}
	put(holdfast.Token{Key: "invoice/2031", Version: 18})
	put(holdfast.Token{Key: "invoice/2031", Version: 17})
	put(holdfast.Token{Key: "invoice/7", Version: 19})
	put()
	// Output:
	// invoice/2031=18 → 200 OK
	// invoice/2031=17 → 409 Conflict
	// invoice/7=19 → 400 Bad Request
	//  → 400 Bad Request
}
