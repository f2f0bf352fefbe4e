import { setTimeout as pause } from "node:timers/promises";

import { randomInteger, randomPick } from "@quorate/base";
import { wireId } from "@quorate/protocol";

import { CallError, EtcdClient, etcdMethods } from "../../../harness/etcd-client";
import { eventually } from "../../../harness/eventually";
import type { Nemesis, NemesisContext } from "../nemesis";

const CALL_MS = 5000;
const SETTLED_WITHIN_MS = 60_000;
const PAUSE_RANGE_MS = [200, 1500] as const;

/** Moves the leadership from member to member. */
export function moveLeader(context: NemesisContext): Nemesis {
  return repeatedly(context, "moves the leadership", async (client) => {
    const { processes } = context.cluster;
    const ids = processes.flatMap(({ memberId }) => memberId ?? []);
    const target = BigInt(`0x${randomPick(context.prng, ids)}`);
    await client.call(etcdMethods.moveLeader, { targetID: wireId(target) });
  });
}

/** Compacts all but the newest revisions, and defragments now and then. */
export function compaction(context: NemesisContext): Nemesis {
  return repeatedly(context, "compacts and defragments", async (client) => {
    await context.compact();
    await client.call(etcdMethods.defragment, {});
  });
}

/** Adds a learner, promotes it if possible, then removes it and ends its process. */
export function membership({ cluster }: NemesisContext): Nemesis {
  const initialMembers = new Set(cluster.processes.flatMap(({ memberId }) => memberId ?? []));
  let joining: Promise<unknown> = Promise.resolve();
  return {
    async start() {
      // Without a majority the call fails or takes long. Other faults may be active too.
      joining = cluster.addLearner().then(
        ({ memberId }) => promote(cluster.address(), memberId),
        () => undefined,
      );
      return "adds a member";
    },
    async heal() {
      await joining;
      const client = new EtcdClient({ address: cluster.address(), deadlineMs: CALL_MS });
      try {
        // This includes members that were added by a call without a response and never ran.
        await eventually(
          "who joined to be removed",
          { withinMs: SETTLED_WITHIN_MS, everyMs: 200 },
          async () => {
            const { members } = await client.memberList();
            const others = members.filter(({ ID }) => !initialMembers.has(BigInt(String(ID)).toString(16)));
            for (const { ID } of others) await client.call(etcdMethods.memberRemove, { ID: ID ?? 0 });
            return others.length === 0;
          },
        );
      } finally {
        client.close();
      }
      for (const name of cluster.members.filter((member) => member.startsWith("joined")))
        await cluster.forget(name);
    },
  };
}

/** Tries for a while, because a learner can't be promoted until it has caught up. */
async function promote(address: string, memberId: string): Promise<void> {
  const client = new EtcdClient({ address, deadlineMs: CALL_MS });
  try {
    await eventually(`${memberId} to vote`, { withinMs: CALL_MS, everyMs: 200 }, async () => {
      await client.call(etcdMethods.memberPromote, { ID: wireId(BigInt(`0x${memberId}`)) });
      return true;
    });
  } catch {
    // The member is then removed while it is still a learner.
  } finally {
    client.close();
  }
}

function repeatedly(
  context: NemesisContext,
  description: string,
  act: (client: EtcdClient) => Promise<void>,
): Nemesis {
  const { cluster, prng } = context;
  let isStopped = false;
  let work: Promise<void> = Promise.resolve();
  return {
    async start() {
      const client = new EtcdClient({ address: cluster.address(), deadlineMs: CALL_MS });
      work = (async () => {
        while (!isStopped) {
          await act(client).catch((error: unknown) => {
            if (!(error instanceof CallError)) throw error;
          });
          await pause(randomInteger(prng, ...PAUSE_RANGE_MS));
        }
        client.close();
      })();
      return description;
    },
    async heal() {
      isStopped = true;
      await work;
    },
  };
}
