// What the views "Watch" and "Kubernetes" share.
import type { ComponentChildren, VNode } from "preact";
import { useEffect } from "preact/hooks";
import { readRevisionAt } from "../gateway/cluster";
import { readRevision } from "../gateway/keys";
import { CHANGES_MAX, type ChangeList } from "../gateway/watches";
import { polled, useLive } from "../loading";
import { adjustTo, usePlace } from "../place";
import { Loaded } from "./loaded";

/** Finds the revision at which a list of changes begins, and puts it into the address. So a link or the back button gives the same list. */
export function FromRevision({
  prefix,
  agoMs,
  children,
}: {
  readonly prefix: string;
  /** 0: from now on. `Infinity`: from the beginning of the history. */
  readonly agoMs: number;
  readonly children: (from: number) => ComponentChildren;
}): ComponentChildren {
  const { from } = usePlace();
  if (agoMs === Infinity) return children(1);
  return from === undefined ? <StartSearch prefix={prefix} agoMs={agoMs} /> : children(from);
}

function StartSearch({ prefix, agoMs }: { readonly prefix: string; readonly agoMs: number }): VNode {
  const place = usePlace();
  const search = async (signal: AbortSignal): Promise<number> => {
    const revision = await readRevision(prefix, signal);
    return agoMs === 0 ? revision + 1 : readRevisionAt(agoMs, revision, signal);
  };
  const live = useLive(polled(search, {}), [prefix, agoMs]);
  useEffect(() => {
    if (live.value !== undefined) adjustTo({ ...place, from: live.value });
  }, [live.value]);
  return (
    <Loaded live={live} to="watch">
      {() => null}
    </Loaded>
  );
}

/** Says what a list of changes lacks. */
export function ListNotes({ items, compactRevision }: ChangeList<unknown>): VNode {
  return (
    <>
      {items.length === CHANGES_MAX && <p class="quiet">These are the newest {CHANGES_MAX}.</p>}
      {compactRevision !== undefined && (
        <p class="notice">
          The history before revision {compactRevision} was compacted, so earlier changes may be missing.
        </p>
      )}
    </>
  );
}
