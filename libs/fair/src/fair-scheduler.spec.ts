import { FairScheduler } from "./fair-scheduler";

function start(waitingCostMax = Infinity) {
  const posted: (() => void)[] = [];
  const turns = new FairScheduler(
    { costPerTurn: 64, waitingCostMax },
    { post: (task) => void posted.push(task) },
  );
  const [served, refused] = [[] as string[], [] as string[]];
  const ask = (client: string, { cost = 1, mayRefuse = false } = {}) =>
    turns.add([client], {
      cost,
      run: () => served.push(client),
      ...(mayRefuse && { refuse: () => refused.push(client) }),
    });
  const turn = () => posted.shift()!();
  const finish = () => {
    while (posted.length > 0) turn();
  };
  return { served, refused, ask, turn, finish };
}

describe("FairScheduler", () => {
  it("serves another client in the first turn after a flood, and the flood over many turns", () => {
    const { served, ask, turn, finish } = start();
    for (let count = 0; count < 1000; count += 1) ask("flood");
    ask("other");
    ask("gone")();
    turn();
    expect(served).toContain("other");
    expect(served.length).toBeLessThan(200);
    finish();
    expect(served).toHaveLength(1001);
  });

  it("runs work before its turn if too much waits", () => {
    const { served, ask } = start(10);
    for (let count = 0; count < 1000; count += 1) ask("flood");
    expect(served).toHaveLength(990);
  });

  it("refuses only the work of the flood if too much waits", () => {
    const { served, refused, ask, finish } = start(10);
    for (let count = 0; count < 1000; count += 1) ask("flood", { mayRefuse: true });
    ask("other", { mayRefuse: true });
    finish();
    expect(served).toHaveLength(64 + 10);
    expect(served).toContain("other");
    expect(new Set(refused)).toEqual(new Set(["flood"]));
  });

  it("lets work above the limit wait if it is alone", () => {
    const { served, ask, finish } = start(10);
    ask("large", { cost: 100, mayRefuse: true });
    ask("large", { cost: 100, mayRefuse: true });
    finish();
    expect(served).toHaveLength(2);
  });
});
