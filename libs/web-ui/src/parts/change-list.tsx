// The components that the views "Watch" and "Kubernetes" share.
import type { ComponentChildren, VNode } from "preact";
import { useEffect } from "preact/hooks";
import { readRevisionAt } from "../gateway/cluster";
import { readRevision } from "../gateway/keys";
import { CHANGES_MAX, type ChangeList } from "../gateway/watches";
import { polled, useLive } from "../loading";
import { replaceRoute, useRoute } from "../router";
import { Loaded } from "./loaded";

/**
 * Finds the revision at which a list of changes begins, and stores that revision in the URL. So a shared link
 * or the back button shows the same list.
 */
export function FromRevision({
  prefix,
  agoMs,
  children,
}: {
  readonly prefix: string;
  /** How far back the list begins. 0 means now, and `Infinity` the beginning of the history. */
  readonly agoMs: number;
  readonly children: (from: number) => ComponentChildren;
}): ComponentChildren {
  const { from } = useRoute();
  if (agoMs === Infinity) return children(1);
  return from === undefined ? <StartRevisionSearch prefix={prefix} agoMs={agoMs} /> : children(from);
}

function StartRevisionSearch({ prefix, agoMs }: { readonly prefix: string; readonly agoMs: number }): VNode {
  const route = useRoute();
  const findStartRevision = async (signal: AbortSignal): Promise<number> => {
    const revision = await readRevision(prefix, signal);
    return agoMs === 0 ? revision + 1 : readRevisionAt(agoMs, revision, signal);
  };
  const startRevision = useLive(polled(findStartRevision, {}), [prefix, agoMs]);
  useEffect(() => {
    if (startRevision.value !== undefined) replaceRoute({ ...route, from: startRevision.value });
  }, [startRevision.value]);
  return (
    <Loaded live={startRevision} to="watch">
      {() => null}
    </Loaded>
  );
}

/** Tells the user which changes a list may be missing. */
export function ChangeListNotices({ items, compactRevision }: ChangeList<unknown>): VNode {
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
