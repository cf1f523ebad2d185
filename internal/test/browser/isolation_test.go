package browser

import (
	"fmt"
	"testing"

	"holdfast/internal/test/needs"
)

// leftToRight reports whether words of an element are shown from left to right.
const leftToRight = `(selector, words) => [...document.querySelectorAll(selector)].some((element) => {
  const walker = document.createTreeWalker(element, NodeFilter.SHOW_TEXT);
  for (let node; (node = walker.nextNode()); ) {
    const at = node.data.indexOf(words);
    if (at < 0) continue;
    const boxes = Array.from(words, (_, i) => {
      const range = document.createRange();
      range.setStart(node, at + i);
      range.setEnd(node, at + i + 1);
      return range.getBoundingClientRect();
    });
    return boxes.every(({ left, top }, i) => i === 0 || left > boxes[i - 1].left || top > boxes[i - 1].top); // or on the next line
  }
  return false;
})`

// Such a name ends its own isolation or its paragraph, and then switches to right-to-left.
func TestBidirectionalNameLeavesOtherTextInOrder(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	for _, escape := range []string{"\u2069\u202e", "\u2029\u202e", "\u2066\u2067", "\u202e"} {
		s := serve(t)
		key, uid := "k"+escape+"name", "u"+escape+"name"
		p := s.browse(desktop).waitLive()
		s.lock(uid, "", key)
		s.enqueue("w"+uid, "", key)
		p.wantHolder(key, uid)
		wantOrder := func(selector, words string) {
			t.Helper()
			p.want(fmt.Sprintf("(%s)(%s, %s)", leftToRight, quote(selector), quote(words)), "true")
		}
		wantOrder("#waits .why", "waiting ")
		wantOrder("#waits .why", "for ")
		p.want(`[...document.querySelectorAll("#latest li")].length === 2 && [...document.querySelectorAll("#latest li")].every((li) => {
			const [key, uid] = [...li.querySelectorAll("bdi")].map((e) => e.getBoundingClientRect());
			return key.width > 20 && uid.width > 20 && (key.right <= uid.left || key.bottom <= uid.top); })`, "true")
		p.js(row(key) + `.querySelector(".release").click()`)
		wantOrder("#force-facts", "1 request waiting.")
		p.press("why")
		p.confirm()
		wantOrder("#toast", ", held by ")
	}
}
