package contract

// If one of these cases fails, status shows a cause that is long over, or so many reports follow that a rollout
// loses its evidence.

var changedCauseCases = []healthCase{
	{name: "three equal failures change the cause", order: order{ForMs: 49_000}, faults: []fault{failsAlike(5, 20), failsAlike(20, 99)}, reports: `
		1 healthy 1 running=1 tried=1
		16 sick 1 running=1 failed=1 tried=1: down since 5
		31 sick 1 running=1 failed=1 tried=1: down since 20
		49 stopped`},
	{
		name: "another failure or a pass counts the equal ones again", order: order{ForMs: 74_000},
		faults: []fault{failsAlike(5, 20), fails(30, 32), hangs(45, 47), failsAlike(20, 99)}, reports: `
		1 healthy 1 running=1 tried=1
		16 sick 1 running=1 failed=1 tried=1: down since 5
		61 sick 1 running=1 failed=1 tried=1: down since 20
		74 stopped`,
	},
	{
		name: "the cause changes twice for the same values", order: order{ForMs: 109_000, WithinMs: 8000},
		faults: []fault{failsAlike(5, 20), failsAlike(20, 35), failsAlike(35, 50), failsAlike(50, 85), at(72, changed), failsAlike(85, 199)}, reports: `
		1 healthy 1 running=1 tried=1
		16 sick 1 running=1 failed=1 tried=1: down since 5
		31 sick 1 running=1 failed=1 tried=1: down since 20
		46 sick 1 running=1 failed=1 tried=1: down since 35
		72 trying 2 running=1 failed=1 tried=2
		80 sick 2 running=1 failed=1 tried=2: down since 50
		98 sick 2 running=1 failed=1 tried=2: down since 85
		109 stopped`,
	},
	{
		name: "a relapse gets no further changes of the cause", order: order{ForMs: 99_000},
		faults: []fault{failsAlike(5, 20), failsAlike(20, 35), failsAlike(35, 50), failsAlike(60, 75), failsAlike(75, 199)}, reports: `
		1 healthy 1 running=1 tried=1
		16 sick 1 running=1 failed=1 tried=1: down since 5
		31 sick 1 running=1 failed=1 tried=1: down since 20
		46 sick 1 running=1 failed=1 tried=1: down since 35
		56 healthy 1 running=1 tried=1
		71 sick 1 running=1 failed=1 tried=1: down since 60
		99 stopped`,
	},
}

func failsAlike(from, to float64) fault { return fault{checkFailsAlike, "", 1000 * from, 1000 * to} }
