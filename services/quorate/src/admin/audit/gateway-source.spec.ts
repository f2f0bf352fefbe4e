import { seededPrng, decodeUtf8, utf8, VirtualTime } from "@quorate/base";
import type { AuditMessage } from "@quorate/kv-gateway";
import { parseClusterName } from "@quorate/protocol";
import { MemoryNetwork } from "../../../../../libs/transport/testing/memory-network";
import type { Transport } from "@quorate/transport";
import { Subjects } from "@quorate/wire";
import type { FoundEntries } from "./sources";
import { gatewaySource } from "./gateway-source";

const subjects = new Subjects(parseClusterName("c"));
const LINE = '{"time":"2026","gateway":"m1","n":1,"operation":"Put","outcome":"ok"}';

/** A message without its sender. */
type Sent<Message = AuditMessage> = Message extends AuditMessage ? Omit<Message, "from"> : never;

describe("a search at all gateways", () => {
  let time: VirtualTime;
  let network: MemoryNetwork;
  let command: Transport;
  let announcement: object;

  beforeEach(() => {
    time = new VirtualTime();
    network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
    command = network.connect("command");
    announcement = {};
  });

  /** Adds a gateway that answers each search with these messages. */
  function gateway(member: string, members: readonly string[], ...messages: readonly Sent[]): void {
    const transport = network.connect(member);
    const searching: Sent = {
      kind: "searching",
      gateway: `gateway of ${member}`,
      member,
      members,
      ...announcement,
    };
    transport.subscribe(subjects.auditSearch, ({ payload, reply }) => {
      expect(JSON.parse(decodeUtf8(payload))).toEqual({ key: "a", limit: 5 });
      for (const message of [searching, ...messages])
        transport.publish(reply!, utf8(JSON.stringify({ ...message, from: member })));
    });
  }

  async function search(): Promise<FoundEntries> {
    const source = gatewaySource({ transport: command, subjects, newInbox: () => "_INBOX.x.1", clock: time });
    const found = source({ key: "a", limit: 5 });
    let isOver = false;
    const over = (): void => void (isOver = true);
    found.then(over, over);
    for (let ms = 0; !isOver && ms < 100_000; ms += 100) {
      time.advance(100);
      for (let turn = 0; turn < 5; turn += 1) await Promise.resolve();
    }
    return await found;
  }

  const lines: Sent = { kind: "lines", lines: [LINE] };
  const done: Sent = { kind: "done", sent: 1, isCut: false };

  it("ends as soon as the gateways of all members have answered", async () => {
    gateway("a", ["a", "b"], lines, done);
    gateway("b", ["a", "b"], lines, done);
    const { entries, gaps, warnings } = await search();
    expect([entries.length, gaps, warnings]).toEqual([2, [], []]);
    expect(time.now()).toBeLessThan(1000);
  });

  it("names what is missing", async () => {
    const members = ["a", "b", "c", "d", "e"];
    gateway("a", members, done);
    gateway("b", members, { kind: "failed", reason: "no such file" });
    gateway("c", members, lines, { ...done, isCut: true });
    gateway("d", members);
    const { gaps, cutTimes } = await search();
    expect(cutTimes).toEqual(["2026"]);
    expect(gaps.toSorted()).toEqual([
      "entries of gateway of a were lost on the way",
      "gateway of b can't search its audit log: no such file",
      "gateway of d did not finish its search",
      "member e did not answer: it is down, or writes no audit log",
    ]);
  });

  it.each([
    ["with a home member", { isStandalone: true }],
    ["of 0.4.0 without a home member", { member: undefined }],
  ])("waits for more gateways after a standalone one %s has finished", async (_title, fields) => {
    announcement = fields;
    gateway("a", ["a"], lines, done);
    const slow = network.connect("slow");
    slow.subscribe(subjects.auditSearch, ({ reply }) =>
      time.setTimer(500, () => {
        for (const message of [{ kind: "searching", gateway: "slow", members: ["a"] }, lines, done])
          slow.publish(reply!, utf8(JSON.stringify({ ...message, from: "slow" })));
      }),
    );
    expect((await search()).entries).toHaveLength(2);
  });

  it("only warns of a member without a standalone gateway, because it may have none", async () => {
    announcement = { isStandalone: true };
    gateway("a", ["a", "b"], lines, done);
    expect(await search()).toMatchObject({
      gaps: [],
      warnings: [expect.stringContaining("no gateway of member b")],
    });
  });

  it("fails if no gateway has an audit log", async () => {
    await expect(search()).rejects.toThrow("No gateway with an audit log answers");
  });
});
