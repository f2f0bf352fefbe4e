import { seededPrng } from "@quorate/base";
import { FairQueue, type Ticket } from "./fair-queue";

/**
 * Plays a transcript, and returns it with the results that the queue gave:
 *
 *     push a/x 10 ×3     three items of cost 10; they are named a/x1, a/x2, a/x3
 *     take 2 -> …        serves two items
 *     refuse 1 -> …      removes the item that would be refused first
 *     charge a/x 50      a cost that became known later
 */
function play(transcript: string): string {
  const queue = new FairQueue<string>();
  const counts = new Map<string, number>();
  const refuse = () => {
    const ticket = queue.newestOfLargestFlow()!;
    queue.remove(ticket);
    return ticket.item;
  };
  return transcript.replace(
    /(\w+) (\S+)(?: (\d+))?(?: ×(\d+))?.*/g,
    (line, verb: string, path: string, cost: string, times = "1") => {
      if (verb === "take" || verb === "refuse") {
        const items = Array.from(
          { length: Number(path) },
          verb === "take" ? () => queue.shift() ?? "-" : refuse,
        );
        return `${verb} ${path} -> ${items.join(" ")}`;
      }
      if (verb === "charge") queue.charge(path.split("/"), Number(cost));
      for (let left = verb === "push" ? Number(times) : 0; left > 0; left -= 1) {
        counts.set(path, (counts.get(path) ?? 0) + 1);
        queue.push(path.split("/"), `${path}${counts.get(path)}`, Number(cost));
      }
      return line;
    },
  );
}

const TRANSCRIPTS = {
  "clients with equal costs take turns": `
    push a 1 ×3
    push b 1 ×2
    push c 1
    take 7 -> a1 b1 c1 a2 b2 a3 -`,
  "cost counts, not the number of requests": `
    push big 30 ×2
    push small 10 ×6
    take 8 -> small1 small2 big1 small3 small4 small5 big2 small6`,
  "a small request passes many large ones": `
    push a 100
    push b 100
    push c 100
    take 1 -> a1
    push small 1
    take 2 -> small1 b1`,
  "many connections are one share": `
    push a/x 1 ×2
    push a/y 1 ×2
    push a/z 1 ×2
    push b/x 1 ×3
    take 6 -> a/x1 b/x1 a/y1 b/x2 a/z1 b/x3`,
  "a small request passes the large ones of its own client": `
    push a/events 100 ×3
    push b/pods 100 ×3
    take 2 -> a/events1 b/pods1
    push a/leases 1
    take 3 -> a/leases1 b/pods2 a/events2`,
  "an idle client saves nothing up, and a lone one makes no debt": `
    push a 1 ×7
    take 4 -> a1 a2 a3 a4
    push b 1 ×3
    take 6 -> a5 b1 a6 b2 a7 b3`,
  "a client pays for work that turned out large": `
    push a 1
    take 1 -> a1
    charge a 3
    push a 1
    push b 1 ×5
    take 6 -> b1 b2 b3 a2 b4 b5`,
  "new names don't starve a large request": `
    push large 2
    push a 1
    take 1 -> a1
    push b 1
    take 1 -> b1
    push c 1
    take 1 -> large1`,
  "the largest consumer is refused first, its newest request before the others": `
    push a/x 10 ×2
    push a/y 1 ×3
    push b/x 12
    refuse 3 -> a/x2 a/x1 b/x1
    take 4 -> a/y1 a/y2 a/y3 -`,
};

describe("FairQueue", () => {
  it.each(Object.entries(TRANSCRIPTS))("%s", (_, transcript) => {
    expect(play(transcript)).toBe(transcript);
  });

  it("keeps the order of each path and loses nothing, whatever is pushed, taken and removed", () => {
    const prng = seededPrng(7);
    const below = (limit: number) => Math.floor(prng.next() * limit);
    const queue = new FairQueue<number>();
    const waiting = new Map<number, { path: string; cost: number; ticket: Ticket<number> }>();
    for (let item = 0; item < 40_000; item += 1) {
      const path = [below(3), below(item % 2 === 0 ? 4 : 1e6)];
      const cost = 1 + below(100);
      waiting.set(item, { path: path.join(), cost, ticket: queue.push(path, item, cost) });
      if (waiting.size < 50) continue;
      if (below(4) === 0) {
        const [id, { ticket }] = [...waiting][below(50)]!;
        queue.remove(ticket);
        waiting.delete(id);
        continue;
      }
      const next = queue.shift()!;
      const oldest = [...waiting].find(([, { path }]) => path === waiting.get(next)!.path)![0];
      if (oldest !== next) throw new Error(`${next} has passed ${oldest}`);
      waiting.delete(next);
    }
    expect(queue.tickets().map(({ item }) => item)).toEqual([...waiting.keys()]);
    expect(queue.waitingCost()).toBe([...waiting.values()].reduce((sum, { cost }) => sum + cost, 0));
  });
});
