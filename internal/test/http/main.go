// Command http sends one HTTP request, and prints the status, the Retry-After header if present,
// and the body. The scripts in cmd/holdfast/testdata use it.
//
//	http [-until REGEXP] METHOD URL [BODY]
//
// With -until, it retries the request until the body matches.
package main

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"time"
)

// timeout limits how long -until retries.
const timeout = time.Minute

func main() {
	until := flag.String("until", "", "repeat until the body matches")
	flag.Parse()
	wanted := regexp.MustCompile(*until)
	for deadline := time.Now().Add(timeout); ; {
		request, err := http.NewRequest(flag.Arg(0), flag.Arg(1), strings.NewReader(flag.Arg(2)))
		exitOn(err)
		response, err := http.DefaultClient.Do(request)
		var body []byte
		if err == nil {
			body, err = io.ReadAll(response.Body)
			response.Body.Close()
		}
		if err != nil || !wanted.Match(body) { // a starting or stopping server may close the connection
			if *until == "" || time.Now().After(deadline) {
				exitOn(err)
				exitOn(fmt.Errorf("still %s", body))
			}
			time.Sleep(5 * time.Millisecond)
			continue
		}
		fmt.Println(response.StatusCode)
		if after := response.Header.Get("Retry-After"); after != "" {
			fmt.Println("Retry-After:", after)
		}
		fmt.Println(strings.TrimSpace(string(body)))
		return
	}
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
