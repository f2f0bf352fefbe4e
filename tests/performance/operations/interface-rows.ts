// The features that etcd has too, through each interface but gRPC. etcd is called through its most similar
// interface.
import { equal } from "node:assert/strict";

import { grpcClient, type Client, type OpenClient } from "./client";
import { commandClient } from "./command-client";
import { NAMESPACE_KEYS, noise } from "./data-set";
import { EventCounter } from "./event-counter";
import { httpCalls, jsonClient, natsCalls } from "./json-clients";
import { libraryClient } from "./library-client";
import { label, type Job, type Row, type Scale } from "./row";
import type { Run } from "./run";

/** The usual numbers of calls, and how many callers make them. */
interface Load {
  readonly callers: number;
  readonly gets: number;
  readonly puts: number;
  readonly lists: number;
  readonly updates: number;
  readonly leases: number;
  readonly turns: number;
}

interface Interface {
  readonly name: string;
  readonly load: Load;
  readonly open: OpenClient;
}

const OF_PROGRAMS: Load = {
  callers: 30,
  gets: 3000,
  puts: 3000,
  lists: 20,
  updates: 1000,
  leases: 500,
  turns: 60,
};
/** Each call starts a process. */
const OF_COMMANDS: Load = { callers: 1, gets: 2, puts: 2, lists: 2, updates: 2, leases: 1, turns: 2 };
const WATCHED_EVENTS = 5000;
const VALUE = "x".repeat(200);
/** A reply over NATS must fit the broker's `max_payload`, also in base64. */
const NATS_PAGE_BYTES = 1_024_000;

export function interfaceRows(scale: Scale): Row[] {
  const pageKeys = Math.floor(NATS_PAGE_BYTES / scale.data.valueBytes);
  const interfaces: readonly Interface[] = [
    { name: "JSON", load: OF_PROGRAMS, open: (run) => jsonClient(httpCalls(run)) },
    {
      name: "NATS",
      load: OF_PROGRAMS,
      open: async (run) => jsonClient(run.store.isEtcd ? httpCalls(run) : await natsCalls(run), pageKeys),
    },
    {
      name: "library",
      load: OF_PROGRAMS,
      open: (run) => (run.store.isEtcd ? grpcClient(run) : libraryClient(run)),
    },
    { name: "command", load: OF_COMMANDS, open: commandClient },
  ];
  return interfaces.flatMap((one) => featureRows(one, scale));
}

function featureRows({ name, load, open }: Interface, { data, calls }: Scale): Row[] {
  const { callers } = load;
  const clients = callers === 1 ? "" : `, ${callers} clients`;
  const row = (feature: string, prepare: (client: Client, run: Run) => Job | Promise<Job>): Row => ({
    name: `${name}: ${feature}`,
    prepare: async (run) => prepare(await open(run), run),
  });
  const crowded = (
    usual: number,
    what: string,
    call: (client: Client, at: number, caller: number) => Promise<unknown>,
  ): Row =>
    row(
      label`${calls(usual)} ${what}${clients}`,
      (client, run) => () => run.crowd(callers, calls(usual), (at, caller) => call(client, at, caller)),
    );
  const basics = [
    crowded(load.gets, "gets", (client, _, caller) => client.get(data.randomKey(), caller)),
    row(
      label`list of 500, ${calls(load.lists)} times`,
      (client, run) => () =>
        run.repeat(calls(load.lists), async () =>
          equal(await client.list(data.namespace(7)), NAMESPACE_KEYS),
        ),
    ),
    crowded(load.puts, "puts", (client, at, caller) => client.put(`${name}/${at}`, VALUE, caller)),
  ];
  return [
    ...basics.map((basic) => ({ ...basic, isBasic: name === "JSON" })),
    row(label`${calls(load.updates)} transactions${clients}`, async (client, run) => {
      await run.fill(callers, (caller) => ({ key: `${run.prefix}${caller}`, value: noise(1) }));
      return () =>
        run.crowd(callers, calls(load.updates), (_, caller) =>
          client.update(`${run.prefix}${caller}`, VALUE, caller),
        );
    }),
    row(label`watch ${calls(WATCHED_EVENTS)} events`, (client, run) =>
      prepareWatch(client, run, calls(WATCHED_EVENTS)),
    ),
    crowded(load.leases, "lease grants and revokes", (client, _, caller) => client.lease(caller)),
    row(label`${calls(load.turns)} turns at one lock${clients}`, async (client, run) => {
      const contenders = await Promise.all(
        Array.from({ length: callers }, (_, caller) => client.contender(`${run.prefix}lock`, caller)),
      );
      return () => run.crowd(callers, calls(load.turns), (_, caller) => contenders[caller]!());
    }),
  ];
}

/**
 * The events are written through gRPC, in few transactions, so that their delivery takes most of the time.
 */
async function prepareWatch(client: Client, run: Run, count: number): Promise<Job> {
  const value = Buffer.from(VALUE);
  const events = new EventCounter();
  // Not every interface says when a watch is in place, but its first event does.
  client.watch(run.prefix, await run.grpc.put(`${run.prefix}first`, value), events);
  await events.until(1);
  return async () => {
    await run.fill(count, (at) => ({ key: `${run.prefix}${at}`, value }));
    await events.until(1 + count);
  };
}
