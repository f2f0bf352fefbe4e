import { WatchTurns } from "./watch-turns";

describe("WatchTurns", () => {
  it("serves another client in the first turn after a flood, and the flood over many turns", () => {
    const posted: (() => void)[] = [];
    const turns = new WatchTurns({ post: (task) => void posted.push(task) });
    const served: string[] = [];
    const ask = (client: string) => turns.wait([client, ""], 1024)(() => served.push(client));
    for (let count = 0; count < 1000; count += 1) ask("flood");
    ask("other");
    ask("gone")();
    posted.shift()!();
    expect(served).toContain("other");
    expect(served.length).toBeLessThan(200);
    while (posted.length > 0) posted.shift()!();
    expect(served).toHaveLength(1001);
  });

  it("lets only a limited amount wait", () => {
    const turns = new WatchTurns({ post: () => undefined }, 10 * 1024);
    const done = jest.fn();
    for (let count = 0; count < 1000; count += 1) turns.wait(["flood", ""], 1024)(done);
    expect(done).toHaveBeenCalledTimes(990);
  });
});
