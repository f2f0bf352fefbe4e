import { keyLabel } from "@quorate/inspection";
import type { VNode } from "preact";
import { changeList, type KeyEvent } from "../gateway/watches";
import { useLive } from "../loading";
import { IfReadable } from "../parts/access";
import { FromRevision, ChangeListNotices } from "../parts/change-list";
import { Field, submitHandler } from "../parts/controls";
import { Card, Table } from "../parts/layout";
import { Loaded } from "../parts/loaded";
import { goTo, useRoute } from "../router";
import { prefixRange } from "../values/key-ranges";
import { linkTo } from "../values/view-route";
import { previewOf } from "../values/readable-value";

export function WatchView(): VNode {
  const { prefix = "", show } = useRoute();
  const onlyDeletes = show === "deletions";
  return (
    <Card title="Changes">
      <form
        onSubmit={submitHandler((field) =>
          goTo({ view: "watch", prefix: field("prefix"), show: field("show") }),
        )}
      >
        <Field label="Prefix" name="prefix" value={prefix} placeholder="all keys" />
        <button name="show" value="changes">
          Watch from now on
        </button>
        <button name="show" value="deletions">
          Find deletions
        </button>
      </form>
      <IfReadable
        range={prefixRange(prefix)}
        routeForPrefix={(readablePrefix) => ({
          view: "watch",
          prefix: readablePrefix,
          show: show ?? "changes",
        })}
      >
        {/** No watch starts until the user asks for it. In a busy store, watching all changes puts a heavy load on the gateway. */}
        {show !== undefined && (
          <FromRevision prefix={prefix} agoMs={onlyDeletes ? Infinity : 0}>
            {(from) => <Changes prefix={prefix} from={from} onlyDeletes={onlyDeletes} />}
          </FromRevision>
        )}
      </IfReadable>
    </Card>
  );
}

function Changes({
  prefix,
  from,
  onlyDeletes,
}: {
  readonly prefix: string;
  readonly from: number;
  readonly onlyDeletes: boolean;
}): VNode {
  const liveChanges = useLive(
    changeList({ key: prefix, from, onlyDeletes }, (event: KeyEvent) => event),
    [prefix, from, onlyDeletes],
  );
  const watchedKeysText = prefix === "" ? "any key" : `a key that begins with "${keyLabel(prefix)}"`;
  const emptyTableText = onlyDeletes
    ? `The history is searched from its beginning. So far it has no deletion of ${watchedKeysText}.`
    : "Watching. Nothing so far.";
  return (
    <Loaded live={liveChanges} to="watch">
      {(list) => (
        <>
          <Table
            head={["Key", "Revision", "Value"]}
            numeric={[1]}
            rows={list.items.map(({ key, revision, value }) => [
              <a href={linkTo({ view: "keys", prefix, key })}>{keyLabel(key)}</a>,
              revision,
              value ? <code>{previewOf(key, value)}</code> : <span class="badge error">deleted</span>,
            ])}
            empty={emptyTableText}
          />
          <ChangeListNotices {...list} />
        </>
      )}
    </Loaded>
  );
}
