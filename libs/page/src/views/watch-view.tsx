import { shortened } from "@quorate/inspection";
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { watch, type Version, type WatchRequest } from "../gateway/keys";
import { useWork } from "../loading";
import { Card, Failure, submitted, Table } from "../parts/layout";
import { linkTo } from "../place";
import { previewOf } from "../values/plain-text";

const CHANGES_MAX = 100;

export function WatchView({ prefix }: { readonly prefix: string }): VNode {
  // Nothing is watched unasked, because all changes of a busy store are a lot of work for a gateway.
  const [request, setRequest] = useState<WatchRequest>();
  const start = submitted((field) => {
    const onlyDeletes = field("what") === "deletions";
    setRequest({ key: field("prefix"), isPrefix: true, from: onlyDeletes ? 1 : 0, onlyDeletes });
  });
  return (
    <Card title="Changes">
      <form onSubmit={start}>
        <label class="field">
          Prefix <input name="prefix" defaultValue={prefix} placeholder="all keys" autocapitalize="none" />
        </label>
        <button name="what" value="changes">
          Watch from now on
        </button>
        <button name="what" value="deletions">
          Find deletions
        </button>
      </form>
      {request && <Changes request={request} />}
    </Card>
  );
}

function Changes({ request }: { readonly request: WatchRequest }): VNode {
  const { value, error } = useWork<{ versions: Version[]; since: number | undefined }>(
    async (signal, show) => {
      let versions: Version[] = [];
      let since: number | undefined;
      for await (const news of watch(request, signal)) {
        versions = [...news.versions.toReversed(), ...versions].slice(0, CHANGES_MAX);
        since = news.compactRevision ?? since;
        show({ value: { versions, since } });
      }
    },
    [request],
  );
  const rows = value?.versions.map((version) => [
    <a href={linkTo({ view: "keys", prefix: request.key, key: version.key })}>{shortened(version.key)}</a>,
    version.revision,
    version.value ? <code>{previewOf(version.value)}</code> : <span class="badge error">deleted</span>,
  ]);
  const keys = request.key === "" ? "any key" : `a key that begins with "${shortened(request.key)}"`;
  const empty =
    request.onlyDeletes === true
      ? `The history is searched from its beginning. So far it has no deletion of ${keys}.`
      : "Watching. Nothing so far.";
  return (
    <>
      <Failure to="watch" error={error} />
      {rows && <Table head={["Key", "Revision", "Value"]} numeric={[1]} rows={rows} empty={empty} />}
      {rows?.length === CHANGES_MAX && <p class="quiet">These are the newest {CHANGES_MAX}.</p>}
      {value?.since !== undefined && (
        <p class="quiet">The history before revision {value.since} was compacted.</p>
      )}
    </>
  );
}
