// Prints a digest of all that the lifecycle decides, stores, sends and prints, for each seed. Equal output shows equal behaviour.
//   record-traces pinned | record-traces TOPOLOGY FIRST COUNT. A count of 1 prints the trace itself.
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { encodeLeaderNotice } from "@quorate/wire";
import type { Topology } from "../chronicle";
import { Machine, NO_LOG } from "../machine";
import { runLife } from "../run-life";
import { StartHost } from "../start-host";
import { World } from "../world";
import * as forms from "./forms";
import { observer } from "./observer";

let lines: string[] = [];
const seen = new WeakMap<object, { record?: object; text?: string; notice?: unknown[] }>();

/** The order of keys doesn't count, and neither does a key without a value. */
function canonical(value: unknown): string {
  if (typeof value !== "object" || value === null) return `${value as string}`;
  if (Array.isArray(value)) return `[${value.map(canonical).join()}]`;
  if (value instanceof Map) return canonical([...value]);
  let text = "{";
  for (const key of Object.keys(value).sort()) {
    const one = (value as Record<string, unknown>)[key];
    if (one !== undefined) text += `${key}:${canonical(one)},`;
  }
  return `${text}}`;
}

function log(...what: unknown[]): void {
  lines.push(canonical(what));
}

function after(
  type: { prototype: object },
  method: string,
  observe: (self: any, args: any[], result: any) => void,
) {
  const methods = type.prototype as Record<string, (...args: unknown[]) => unknown>;
  const original = methods[method]!;
  methods[method] = function (...args) {
    const result = original.apply(this, args);
    observe(this, args, result);
    return result;
  };
}

function logMachine(machine: Machine): void {
  const last = seen.get(machine) ?? seen.set(machine, {}).get(machine)!;
  const { record } = machine.disk;
  if (record !== last.record) {
    const text = canonical(forms.stored(record));
    if (text !== last.text) log("stored", machine.name, text);
    last.text = text;
  }
  last.record = record;
  const notice = machine.node?.notice;
  const parts = notice
    ? [
        notice.lineage?.outlived,
        notice.vacated,
        notice.rival,
        notice.sideReport,
        notice.isUnused,
        machine.node,
      ]
    : [];
  if (notice && parts.some((part, at) => part !== last.notice?.[at])) {
    const bytes = Buffer.from(encodeLeaderNotice({ ...notice, member: undefined } as never)).toString(
      "base64",
    );
    if (bytes !== last.notice?.[6]) log("notice", machine.name, bytes);
    last.notice = [...parts, bytes];
  }
}

after(StartHost, "ask", (_, [asked], result: Promise<object>) => {
  log("ask", forms.question(asked));
  if (["founders", "dryRun", "admission"].includes(asked.about))
    void result.then((heard) => log(forms.answers(heard)));
});
after(StartHost, "connect", (_, [network]) => log("connect", network));
after(StartHost, "takeOver", (_, [step]) => log(step));
after(StartHost, "waitFor", (_, [wait]) => log("wait", forms.wait(wait, waitMs)));
let waitMs: number | undefined;
const { pause } = StartHost.prototype;
StartHost.prototype.pause = function (wait) {
  waitMs = wait.ms;
  const paused = pause.call(this, wait);
  waitMs = undefined;
  return paused;
};
after(
  Machine,
  "end",
  (machine, [why]) => why && why.kind !== "removed" && log("refuse", forms.refusal(machine, why)),
);
after(Machine, "watch", (machine: Machine) => {
  const { name, otherCluster, lastReview, host } = machine;
  const { rival, tells } = lastReview;
  const [claim, claimTo] = [tells?.report, tells?.urls ?? []];
  if (otherCluster ?? rival ?? claim ?? host?.called.size)
    log("review", name, otherCluster, rival, forms.report(claim), claimTo, [...(host?.called ?? [])]);
  logMachine(machine);
});
after(World, "note", (world: World) => world.machines.forEach(logMachine));
NO_LOG.warn = observer.printed = (...what) => log("print", ...what);

function pinnedSeeds(): [number, Topology][] {
  const specs = readFileSync("tests/simulation/life/life.spec.ts", "utf8").split("it.each([").slice(2);
  const failures = readFileSync("tests/simulation/expected-failures.spec.ts", "utf8");
  const topologies = ["plain", "sites", "witness", "both"] as const;
  return [
    ...range(1, 1000, "plain"),
    ...topologies.slice(1).flatMap((topology) => range(1, 250, topology)),
    ...range(100_000, 250, "sites"),
    ...specs.flatMap((spec, at) =>
      [...spec.matchAll(/\[(\d+), "/g)].map(([, seed]) => [+seed!, topologies[at]]),
    ),
    ...[...failures.matchAll(/seed: (\d+),\s+topology: "(\w+)"/g)].map(([, seed, topology]) => [
      +seed!,
      topology,
    ]),
  ] as [number, Topology][];
}

function range(first: number, count: number, topology: Topology): [number, Topology][] {
  return Array.from({ length: count }, (_, at) => [first + at, topology]);
}

async function main([which, first, count]: string[]): Promise<void> {
  for (const [seed, topology] of which === "pinned"
    ? pinnedSeeds()
    : range(+first!, +count!, which as Topology)) {
    lines = [];
    const outcome = await runLife(seed, (line, details) => log(forms.note(line, details)), topology).then(
      () => "ok",
      (error: Error) => error.message,
    );
    if (count === "1") console.log(lines.join("\n"));
    const digest = createHash("sha1").update(lines.join("\n")).digest("hex").slice(0, 16);
    console.log(topology, seed, lines.length, digest, outcome);
  }
}

void main(process.argv.slice(2));
