import { seededPrng, VirtualTime } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import { Subjects } from "@quorate/wire";
import { MemoryNetwork } from "../../transport/testing/memory-network";
import { WatcherQuotas } from "./watcher-quotas";

const REFUSAL = { user: "ann", name: "watchers", limit: 5, use: 5 };

/** Two gateways and a fan-out. */
function build(limits = new Map([["ann", 5]])) {
  const clock = new VirtualTime();
  const network = new MemoryNetwork({}, { clock, scheduler: clock, prng: seededPrng(1) });
  const subjects = new Subjects(parseClusterName("c1"));
  const refusals: unknown[] = [];
  const start = (id: string) => {
    const held = new Map<string, number>();
    const dependencies = { transport: network.connect(id), subjects, clock, countOpenWatchers: () => held };
    const quotas = new WatcherQuotas(
      id,
      id === "fanout" ? dependencies : { ...dependencies, limits: () => limits },
    );
    quotas.start();
    const open = (user: string, times: number): (() => void)[] =>
      Array.from({ length: times }, () =>
        quotas.reserve(user, 1, (refusal) => {
          if (refusal === undefined) held.set(user, (held.get(user) ?? 0) + 1);
          else refusals.push(refusal);
        }),
      );
    return { quotas, held, open };
  };
  const all = [start("a"), start("b"), start("fanout")] as const;
  clock.advance(10);
  const total = (user: string): number => all.reduce((sum, { held }) => sum + (held.get(user) ?? 0), 0);
  return { clock, network, subjects, all, refusals, total };
}

describe("WatcherQuotas", () => {
  it("gives out exactly the limit when all processes ask at once", () => {
    const { clock, all, refusals, total } = build();
    for (const { open } of all) open("ann", 4);
    for (const { open } of all) open("bob", 4);
    clock.advance(50);
    expect([total("ann"), total("bob"), refusals.length]).toEqual([5, 12, 7]);
    expect(refusals.at(-1)).toMatchObject(REFUSAL);
    expect(all[0].quotas.used().get("ann")).toBe(5);
  });

  it("gives the place of a closed watcher to another process at once", () => {
    const { clock, all, total } = build();
    all[0].open("ann", 5);
    clock.advance(50);
    all[0].held.set("ann", 4);
    all[2].open("ann", 2);
    clock.advance(50);
    expect([all[2].held.get("ann"), total("ann")]).toEqual([1, 5]);
  });

  it("counts the watchers of a silent process for five seconds, and then lets its clients watch elsewhere", () => {
    const { clock, all, refusals } = build();
    all[0].open("ann", 5);
    clock.advance(50);
    all[0].quotas.close();
    all[1].open("ann", 6);
    clock.advance(4000);
    expect([all[1].held.get("ann"), refusals]).toEqual([undefined, []]);
    clock.advance(2000);
    expect([all[1].held.get("ann"), refusals.length]).toEqual([5, 1]);
  });

  it("does not answer a claim that was given up", () => {
    const { clock, all, total } = build();
    for (const giveUp of all[0].open("ann", 2)) giveUp();
    clock.advance(50);
    expect(total("ann")).toBe(0);
  });

  it("falls silent when the last limit is removed", () => {
    const limits = new Map([["ann", 5]]);
    const { clock, network, subjects, all } = build(limits);
    expect(all[2].quotas.isActive).toBe(true);
    limits.clear();
    clock.advance(8000);
    const heard = jest.fn();
    network.connect("listener").subscribe(subjects.tokenUses, heard);
    clock.advance(5000);
    expect([all[2].quotas.isActive, heard.mock.calls.length]).toEqual([false, 0]);
  });
});
