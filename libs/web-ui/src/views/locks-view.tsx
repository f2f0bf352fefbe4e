import { keyLabel, numberText, type RevisionTime } from "@quorate/inspection";
import type { ComponentChildren, VNode } from "preact";
import { useMemo } from "preact/hooks";
import { LockSearch, readQueues, type Contender, type LockQueue } from "../gateway/locks";
import type { Rights } from "../gateway/rights";
import { polled, useLive } from "../loading";
import { WithRights } from "../parts/access";
import { Field, submitHandler } from "../parts/controls";
import { Card, Table } from "../parts/layout";
import { Loaded } from "../parts/loaded";
import { useRevisionTimes } from "../parts/revision-times";
import { WrittenAt } from "../parts/times";
import { goTo, useRoute } from "../router";
import { linkTo } from "../values/view-route";
import { previewOf } from "../values/readable-value";

const LOCKS_POLL_INTERVAL_MS = 3000;

export function LocksView(): VNode {
  const { prefix = "" } = useRoute();
  return (
    <Card title="Locks and elections">
      <form onSubmit={submitHandler((field) => goTo({ view: "locks", prefix: field("prefix") }))}>
        <Field label="Prefix" name="prefix" value={prefix} placeholder="all keys that you may read" />
        <button>Search</button>
      </form>
      <WithRights>{(rights) => <Locks prefix={prefix} rights={rights} />}</WithRights>
    </Card>
  );
}

function Locks({ prefix, rights }: { readonly prefix: string; readonly rights: Rights }): VNode {
  const search = useMemo(() => new LockSearch(prefix, rights), [prefix, JSON.stringify(rights.readable)]);
  const load = async (signal: AbortSignal): Promise<{ queues: LockQueue[]; isWhole: boolean }> => {
    const { names, isComplete: isListComplete } = await search.run(signal);
    return { queues: await readQueues(names, rights.readable, signal), isWhole: isListComplete };
  };
  // The locks are read with serializable reads. These work without a leader, from one member's replica, but
  // the result may then be stale.
  const liveLocks = useLive(polled(load, { everyMs: LOCKS_POLL_INTERVAL_MS }), [search]);
  const writeTimes = useRevisionTimes(
    liveLocks.value?.queues.map(({ contenders }) => contenders[0]!.createRevision) ?? [],
  );
  return (
    <Loaded live={liveLocks} to="confirm the locks">
      {({ queues, isWhole: isListComplete }) => (
        <>
          <Table
            head={["Name", "Holder", "Requested at", "Waiting", "Queue"]}
            numeric={[3]}
            rows={queues.map((queue) => lockCells(queue, writeTimes))}
            empty="No lock or election was found."
          />
          {!isListComplete && (
            <p class="quiet">There may be more than a search looks at. A longer prefix finds them.</p>
          )}
        </>
      )}
    </Loaded>
  );
}

function lockCells(
  { name, contenders, length }: LockQueue,
  writeTimes: ReadonlyMap<number, RevisionTime>,
): ComponentChildren[] {
  const [holder, ...waiters] = contenders as [Contender, ...Contender[]];
  const requestedAt = writeTimes.get(holder.createRevision);
  return [
    <>
      <b>{keyLabel(name)}</b> <small>{holder.value.length > 0 ? "election" : "lock"}</small>
    </>,
    <ContenderLink contender={holder} />,
    requestedAt && <WrittenAt {...requestedAt} />,
    numberText(length - 1),
    waiters.length > 0 && (
      <ol class="queue">
        {waiters.map((contender) => (
          <li>
            <ContenderLink contender={contender} />
          </li>
        ))}
        {length > contenders.length && (
          <li class="quiet">and {numberText(length - contenders.length)} more</li>
        )}
      </ol>
    ),
  ];
}

/**
 * Links to the key of a contender for a lock or election. An election candidate stores its name in the key's
 * value, so the link shows that value. A lock contender has no value, so the link shows its lease id.
 */
function ContenderLink({ contender: { key, lease, value } }: { readonly contender: Contender }): VNode {
  return (
    <a href={linkTo({ view: "keys", key })}>
      {value.length > 0 ? (
        previewOf(key, value)
      ) : (
        <>
          lease <code>{lease}</code>
        </>
      )}
    </a>
  );
}
