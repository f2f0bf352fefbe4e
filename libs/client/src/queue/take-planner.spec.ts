import { TakePlanner } from "./take-planner";

/** Returns numbers from 0 to below 1, the same ones in each run. */
function seeded(seed: number): () => number {
  return () => (seed = (seed * 48_271) % 0x7fffffff) / 0x7fffffff;
}

function idAt(place: number): string {
  return `${`${place}`.padStart(16, "0")}-000000producer-000000001`;
}

function queueOf(jobs: number): Set<string> {
  return new Set(Array.from({ length: jobs }, (_, at) => idAt(at)));
}

function read(planner: TakePlanner, ready: Set<string>, takers: number): (readonly string[])[] {
  const ids = [...ready].slice(0, planner.jobsToRead(takers));
  return ids.length === 0
    ? []
    : planner
        .plan(
          ids.map((id) => ({ id })),
          Math.min(takers, ids.length),
        )
        .map((jobs) => jobs.map(({ id }) => id));
}

/** Returns the jobs that the takes get. */
function take(planner: TakePlanner, ready: Set<string>, takes: (readonly string[])[]): string[] {
  const hasMetRival = takes.some(([first]) => !ready.has(first!));
  planner.learn([{ hasMetRival }]);
  return takes.flatMap((ids) => ids.find((id) => ready.delete(id)) ?? []);
}

function afterRivals(random: () => number): TakePlanner {
  const planner = new TakePlanner(true, random);
  planner.learn([{ hasMetRival: true }]);
  return planner;
}

describe("TakePlanner of a worker that may skip ahead", () => {
  it("names fewer than two candidates for a job when ten workers with 100 handlers race", () => {
    const [ready, random] = [queueOf(30_000), seeded(7)];
    const workers = Array.from({ length: 10 }, () => new TakePlanner(true, random));
    const plans = workers.map((worker) => read(worker, ready, 100));
    const order: string[] = [];
    let candidates = 0;
    // Six other workers take jobs between a worker's read and its take.
    for (let turn = 0; ready.size > 0; turn += 1) {
      const [taker, reader] = [turn % 10, (turn + 7) % 10];
      candidates += plans[taker]!.flat().length;
      order.push(...take(workers[taker]!, ready, plans[taker]!));
      plans[reader] = read(workers[reader]!, ready, 100);
    }
    expect(candidates / order.length).toBeLessThan(2);
    expect(Math.max(...order.map((id, at) => Math.abs(parseInt(id) - at)))).toBeLessThan(3000);
  });

  /** Another worker takes the oldest 200 jobs just before this one, which has passed over some of them. */
  function afterRace(takers = 100): [TakePlanner, Set<string>] {
    const [planner, ready] = [afterRivals(() => 0.99), queueOf(5000)];
    const takes = read(planner, ready, takers);
    for (const id of queueOf(200)) ready.delete(id);
    take(planner, ready, takes);
    return [planner, ready];
  }

  it("leaves the oldest jobs to the workers that are taking them, and returns to them if those stop", () => {
    const [planner, ready] = afterRace();
    expect(take(planner, ready, read(planner, ready, 100))[0]).toBe(idAt(1800));
    expect(take(planner, ready, read(planner, ready, 100))[0]).toBe(idAt(200));
  });

  it("keeps the order of a lone worker although somebody cancels a job that each round has named", () => {
    const [planner, ready] = [new TakePlanner(true, () => 0.99), queueOf(5000)];
    for (let round = 0; round < 10; round += 1) {
      const [oldest] = ready;
      const takes = read(planner, ready, 100);
      expect(takes[0]![0]).toBe(oldest);
      ready.delete(oldest!);
      take(planner, ready, takes);
    }
  });

  it("passes over no job whose turn it is", () => {
    const [planner, ready] = afterRace();
    planner.keepOrder();
    expect(read(planner, ready, 100)[0]![0]).toBe(idAt(200));
  });

  it("passes over no job that has returned to the front, such as a crash suspect", () => {
    const [planner, ready] = afterRace();
    expect(read(planner, new Set([idAt(7), ...ready]), 100)[0]![0]).toBe(idAt(7));
  });

  it.each([1, 4])("lets %i takes begin with the oldest jobs, also among rivals", (takers) => {
    const [planner, ready] = afterRace(takers);
    expect(read(planner, ready, takers)[0]![0]).toBe(idAt(200));
  });

  it("gives each take a job of its own in a queue of any length", () => {
    const random = seeded(7);
    for (let jobs = 1; jobs < 200; jobs += 1) {
      const [planner, ready] = afterRace();
      for (const one of [planner, afterRivals(random)]) {
        const takes = read(one, new Set([...ready].slice(0, jobs)), 10);
        expect(takes).toHaveLength(Math.min(10, jobs));
        expect(new Set(takes.flat()).size).toBe(takes.flat().length);
      }
    }
  });
});
