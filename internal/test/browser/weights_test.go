package browser

import (
	"testing"

	"holdfast/internal/test/needs"
)

func TestWeightsAreShown(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	take := func(uid string, weight, wait int) error {
		keys := []fields{{"key": "ram", "mode": "shared", "limit": 64, "weight": weight}}
		return s.post(t.Context(), "/lock", fields{"uid": uid, "keys": keys, "exp": 600_000, "wait": wait}, nil)
	}
	for uid, weight := range map[string]int{"big": 40, "small": 1} {
		if err := take(uid, weight, 0); err != nil {
			t.Fatal(err)
		}
	}
	if err := take("late", 24, 50); err != nil { // this request gives up
		t.Fatal(err)
	}
	go take("next", 30, 600_000)

	p := s.browse(desktop).waitLive()
	p.want(row("ram")+`?.querySelector(".mode").textContent`, `"shared by 2, 41 of 64 permits"`)
	p.wantQueue("ram", "next")
	p.expand("ram")
	p.want(`[...`+row("ram")+`.querySelectorAll(".holder .weight")].map((e) => e.textContent).sort().join()`, `",weight 40"`)
	p.wantText(row("ram")+`.querySelector(".line .note").textContent`, "shared · weight 30")
	p.wantShown("latest", "weight 40")

	p.js(`location.hash = "key=ram"`)
	p.wantShown("key-holders", "weight 40")
	p.wantShown("key-line", "weight 30")
	p.wantShown("past", "shared · weight 40", "weight 24")
	p.save("weights.png")

	p.js(`location.hash = "view=history"`)
	p.wantText(`[...document.querySelectorAll("#past .remarks")].map((e) => e.textContent).filter((text) => text.includes("weight")).sort().join()`,
		"shared · weight 40,weight 24,weight 30")
}
