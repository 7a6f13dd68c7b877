package contract

// If one of these cases fails, a value that breaks some checks rolls out without a word in that language, or so many
// reports follow that a rollout loses its evidence. A report's checkFailure is in parentheses.

var checkFailureCases = []healthCase{
	{name: "only the first failure before a pass is reported", order: order{ForMs: 24_000}, faults: []fault{fails(0, 20)}, reports: `
		1 trying 1 tried=1 (down at 1)
		21 healthy 1 running=1 tried=1
		24 stopped`},
	{name: "a timeout is a failure", order: order{ForMs: 9000}, faults: []fault{hangs(0, 5)}, reports: `
		4 trying 1 tried=1 (no result within 3s)
		6 healthy 1 running=1 tried=1
		9 stopped`},
	{name: "a sickness replaces the first failure", order: order{ForMs: 14_000, WithinMs: 8000}, faults: []fault{fails(0, 99)}, reports: `
		1 trying 1 tried=1 (down at 1)
		8 sick 1 failed=1 tried=1: down at 6
		14 stopped`},
	{name: "every second check fails", order: order{ForMs: 63_000}, faults: failsAt(6, 16, 26, 36, 46, 56), reports: `
		1 healthy 1 running=1 tried=1
		26 healthy 1 running=1 tried=1 (down at 26)
		63 stopped`},
	{name: "fewer than three are counted at the stop", order: order{ForMs: 23_000}, faults: failsAt(6, 16), reports: `
		1 healthy 1 running=1 tried=1
		23 healthy 1 running=1 tried=1 (2 failed)
		23 stopped`},
	{name: "failures before the first pass are not among the three", order: order{ForMs: 39_000}, faults: failsAt(1, 6, 16, 26, 36), reports: `
		1 trying 1 tried=1 (down at 1)
		11 healthy 1 running=1 tried=1
		36 healthy 1 running=1 tried=1 (down at 36)
		39 stopped`},
	{name: "a third failure that makes it sick is the only one", order: order{ForMs: 59_000}, faults: failsAt(6, 11, 16, 31, 41, 51), reports: `
		1 healthy 1 running=1 tried=1
		16 sick 1 running=1 failed=1 tried=1: down at 16
		26 healthy 1 running=1 tried=1
		59 stopped`},
	{name: "a sickness clears the third failure", order: order{ForMs: 39_000}, faults: failsAt(6, 16, 21, 26), reports: `
		1 healthy 1 running=1 tried=1
		21 healthy 1 running=1 tried=1 (down at 21)
		26 sick 1 running=1 failed=1 tried=1: down at 26
		36 healthy 1 running=1 tried=1
		39 stopped`},
	{
		name: "only a change clears it and counts again", order: order{ForMs: 63_000},
		faults: append(failsAt(6, 11, 21, 29, 39, 49, 59), at(23, touched), at(28, changed)), reports: `
		1 healthy 1 running=1 tried=1
		21 healthy 1 running=1 tried=1 (down at 21)
		23 healthy 2 running=2 tried=1 (down at 21)
		28 trying 3 running=2 tried=3
		29 trying 3 running=2 tried=3 (down at 29)
		34 healthy 3 running=3 tried=3
		59 healthy 3 running=3 tried=3 (down at 59)
		63 stopped`,
	},
	{name: "a refusal of values has none", order: order{ForMs: 9000}, faults: []fault{fails(0, 99), at(3, spoiled)}, reports: `
		1 trying 1 tried=1 (down at 1)
		3 trying 2 tried=2
		3 refused 2 failed=2 tried=2
		9 stopped`},
}

// failsAt lets the checks fail that begin at these seconds.
func failsAt(seconds ...float64) (faults []fault) {
	for _, second := range seconds {
		faults = append(faults, fails(second-0.5, second+0.5))
	}
	return faults
}
