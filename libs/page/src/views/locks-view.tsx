import { numberText, shortened, type RevisionTime } from "@quorate/inspection";
import type { ComponentChildren, VNode } from "preact";
import { useMemo } from "preact/hooks";
import type { Rights } from "../gateway/rights";
import { LockSearch, readQueues, type Contender, type Queue } from "../gateway/locks";
import { useLoaded, type Loaded } from "../loading";
import { Card, Failure, submitted, Table } from "../parts/layout";
import { useRevisionTimes } from "../parts/revision-times";
import { WrittenAt } from "../parts/times";
import { linkTo } from "../place";
import { previewOf } from "../values/plain-text";

const EVERY_MS = 3000;

export function LocksView({ prefix, rights }: { readonly prefix: string; readonly rights: Rights }): VNode {
  const search = submitted((field) => (location.hash = linkTo({ view: "locks", prefix: field("prefix") })));
  const { value, error } = useQueues(prefix, rights);
  const times = useRevisionTimes(
    value?.queues.flatMap(({ contenders }) => contenders.map((each) => each.createRevision)) ?? [],
  );
  return (
    <Card title="Locks and elections">
      <form key={prefix} onSubmit={search}>
        <label class="field">
          Prefix{" "}
          <input
            name="prefix"
            defaultValue={prefix}
            placeholder="all keys that you may read"
            autocapitalize="none"
          />
        </label>
        <button>Search</button>
      </form>
      <Failure to="read the locks" error={error} />
      <Table
        head={["Name", "Holder", "Requested at", "Waiting", "Queue"]}
        numeric={[3]}
        rows={value?.queues.map((queue) => cellsOf(queue, times)) ?? []}
        empty={value ? "No lock or election was found." : error ? "" : "Searching…"}
      />
      {value?.isWhole === false && (
        <p class="quiet">There may be more than a search looks at. A longer prefix finds them.</p>
      )}
    </Card>
  );
}

function useQueues(prefix: string, rights: Rights): Loaded<{ queues: Queue[]; isWhole: boolean }> {
  const search = useMemo(() => new LockSearch(prefix, rights), [prefix]);
  return useLoaded(
    async (signal) => {
      const { names, isWhole } = await search.run(signal);
      return { queues: await readQueues(names, rights.readable, signal), isWhole };
    },
    [prefix],
    EVERY_MS,
  );
}

function cellsOf(
  { name, contenders, length }: Queue,
  times: ReadonlyMap<number, RevisionTime>,
): ComponentChildren[] {
  const [holder, ...waiting] = contenders as [Contender, ...Contender[]];
  const time = times.get(holder.createRevision);
  return [
    <>
      <b>{shortened(name)}</b> <small>{holder.value.length > 0 ? "election" : "lock"}</small>
    </>,
    <Who contender={holder} />,
    time && <WrittenAt {...time} />,
    numberText(length - 1),
    waiting.length > 0 && (
      <ol class="queue">
        {waiting.map((contender) => (
          <li>
            <Who contender={contender} />
          </li>
        ))}
        {length > contenders.length && (
          <li class="quiet">and {numberText(length - contenders.length)} more</li>
        )}
      </ol>
    ),
  ];
}

/** A candidate names itself in its value. Of a lock's contender only the lease is known. */
function Who({ contender: { key, lease, value } }: { readonly contender: Contender }): VNode {
  return (
    <a href={linkTo({ view: "keys", key })}>
      {value.length > 0 ? (
        previewOf(value)
      ) : (
        <>
          lease <code>{lease}</code>
        </>
      )}
    </a>
  );
}
