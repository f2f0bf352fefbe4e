import { queueProblems } from "./queue-problems";

describe("the problems of queues", () => {
  it("begin with the worst, and count those that are left out", () => {
    const queues = [1, 2, 3, 4, 5, 6, 23].map((dead) => ({
      name: `q${dead}`,
      waiting: 0,
      delayed: 0,
      running: 0,
      dead,
    }));
    const texts = queueProblems(queues).map(({ text }) => text);
    expect([texts.length, texts[0], texts.at(-1)]).toEqual([
      6,
      "q23 has 23 dead jobs",
      "queues have 2 more problems like these",
    ]);
  });

  it("blame the pause, and not the workers, if a job of a paused queue waits", () => {
    const queue = {
      name: "q",
      waiting: 1,
      delayed: 0,
      running: 0,
      dead: 0,
      oldestSeconds: 3600,
      isPaused: true,
    };
    expect(queueProblems([queue])).toMatchObject([
      { remedy: expect.stringContaining("queue resume") as string },
    ]);
  });
});
