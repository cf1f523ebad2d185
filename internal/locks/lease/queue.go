package lease

// queue is a min-heap of leases ordered by nextCheck. It is stored in fixed-size chunks, because
// copying one large slice to grow it would stall requests.
type queue struct {
	chunks []*[chunkSize]*lease
	n      int
}

const chunkSize = 1024

func (q *queue) at(i int) **lease { return &q.chunks[i/chunkSize][i%chunkSize] }

func (q *queue) first() *lease { return q.chunks[0][0] }

func (q *queue) Len() int { return q.n }

func (q *queue) Less(i, j int) bool { return (*q.at(i)).nextCheck < (*q.at(j)).nextCheck }

func (q *queue) Swap(i, j int) {
	a, b := q.at(i), q.at(j)
	*a, *b = *b, *a
	(*a).index, (*b).index = i, j
}

func (q *queue) Push(l any) {
	if q.n == len(q.chunks)*chunkSize {
		q.chunks = append(q.chunks, new([chunkSize]*lease))
	}
	l.(*lease).index = q.n
	*q.at(q.n) = l.(*lease)
	q.n++
}

func (q *queue) Pop() any {
	q.n--
	last := q.at(q.n)
	l := *last
	*last = nil
	if spare := len(q.chunks) - 1; q.n <= (spare-1)*chunkSize { // keep one empty chunk for the next Push
		q.chunks[spare] = nil
		q.chunks = q.chunks[:spare]
	}
	return l
}
