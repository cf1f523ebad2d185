package redislua

import (
	"math"
	"math/rand/v2"
)

var mathFunctions = map[string]call{
	"floor": unary(math.Floor),
	"ceil":  unary(math.Ceil),
	"abs":   unary(math.Abs),
	"sqrt":  unary(math.Sqrt),
	"exp":   unary(math.Exp),
	"log":   unary(math.Log),
	"log10": unary(math.Log10),
	"sin":   unary(math.Sin),
	"cos":   unary(math.Cos),
	"tan":   unary(math.Tan),
	"asin":  unary(math.Asin),
	"acos":  unary(math.Acos),
	"atan":  unary(math.Atan),
	"sinh":  unary(math.Sinh),
	"cosh":  unary(math.Cosh),
	"tanh":  unary(math.Tanh),
	"deg":   unary(func(n float64) float64 { return n / (math.Pi / 180) }),
	"rad":   unary(func(n float64) float64 { return n * (math.Pi / 180) }),
	"max":   fold(math.Max),
	"min":   fold(math.Min),
	"pow":   binary(math.Pow),
	"fmod":  binary(math.Mod),
	"mod":   binary(math.Mod),
	"atan2": binary(math.Atan2),
	"ldexp": binary(func(n, exponent float64) float64 { return math.Ldexp(n, int(exponent)) }),

	"modf": func(e *evaluator, args []value) value {
		whole, fraction := math.Modf(e.number(at(args, 0)))
		if math.IsInf(whole, 0) {
			fraction = 0
		}
		return &multiValue{[]value{whole, fraction}}
	},
	"frexp": func(e *evaluator, args []value) value {
		fraction, exponent := math.Frexp(e.number(at(args, 0)))
		return &multiValue{[]value{fraction, float64(exponent)}}
	},
	"random": random,
	"randomseed": func(e *evaluator, args []value) value {
		e.random.seed(uint32(int64(e.number(at(args, 0)))))
		return &multiValue{}
	},
}

func unary(calculate func(float64) float64) call {
	return func(e *evaluator, args []value) value { return calculate(e.number(at(args, 0))) }
}

func binary(calculate func(a, b float64) float64) call {
	return func(e *evaluator, args []value) value { return calculate(e.number(at(args, 0)), e.number(at(args, 1))) }
}

func fold(choose func(a, b float64) float64) call {
	return func(e *evaluator, args []value) value {
		best := e.number(at(args, 0))
		for i := range args {
			best = choose(best, e.number(at(args, i)))
		}
		return best
	}
}

// randomState is the state of math.random. It uses the algorithm of POSIX lrand48, so that a script
// that calls math.randomseed gets the same numbers as in Redis. The zero value is unseeded.
type randomState uint64

func (r *randomState) seed(n uint32) { *r = randomState(n)<<16 | 0x330E }

func (r *randomState) next() float64 {
	if *r == 0 {
		r.seed(rand.Uint32())
	}
	*r = (*r*0x5DEECE66D + 0xB) & (1<<48 - 1)
	return float64(*r>>17%math.MaxInt32) / math.MaxInt32
}

// random implements math.random(), math.random(last) and math.random(first, last).
func random(e *evaluator, args []value) value {
	n := e.random.next()
	if len(args) == 0 {
		return n
	}
	first, last := 1.0, e.integer(args[len(args)-1])
	if len(args) > 1 {
		first = e.integer(args[0])
	}
	e.check(len(args) <= 2, "wrong number of arguments")
	e.check(first <= last, "bad argument to 'random': interval is empty")
	return math.Floor(n*(last-first+1)) + first
}
