import { durationText, shortened, sizeText, type RevisionTime } from "@quorate/inspection";
import { structuredPatch } from "diff";
import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { readLease } from "../gateway/cluster";
import type { Version } from "../gateway/keys";
import { useLoaded } from "../loading";
import { shellWord } from "../values/commands";
import { readableValue } from "../values/readable-value";
import { Command } from "./command";
import { KeyEditor } from "./key-editor";
import { useKeyHistory, VERSIONS_MAX } from "./key-history";
import { Card, Failure } from "./layout";
import { useRevisionTimes } from "./revision-times";
import { WrittenAt } from "./times";

const LEASE_EVERY_MS = 2000;
const SHOWN_CHARACTERS_MAX = 200_000;
/** A difference of more lines takes long to find, and tells less than the value. */
const CHANGED_LINES_MAX = 1000;

/** A key's value, lease and history. All of them follow its changes. */
export function KeyDetails({
  name,
  isEditing,
  changed,
}: {
  readonly name: string;
  readonly isEditing: boolean;
  readonly changed: () => void;
}): VNode {
  const [wantsWhole, setWantsWhole] = useState(false);
  const { value: history, error } = useKeyHistory(name, wantsWhole);
  const { versions = [], current, compactRevision } = history ?? {};
  const times = useRevisionTimes(versions.map(({ revision }) => revision));
  const word = shellWord(name);
  return (
    <div class="stack">
      <Card title="Value">
        <h3>{shortened(name, 1000)}</h3>
        <Failure to="follow this key" error={error} />
        {current?.lease !== undefined && <LeaseLine id={current.lease} />}
        {current?.value && <Value value={current.value} />}
        {history && !current && <Absence versions={versions} />}
        {history && isEditing && <KeyEditor name={name} history={history} changed={changed} />}
      </Card>
      <Card title="History">
        {versions.map((version, at) => (
          <Change
            key={version.revision}
            version={version}
            time={times.get(version.revision)}
            before={versions[at + 1]}
            isNewest={at === 0}
          />
        ))}
        {history && versions.length === 0 && <p class="quiet">No change of this key was found so far.</p>}
        {compactRevision !== undefined && (
          <p class="quiet">The history before revision {compactRevision} was compacted.</p>
        )}
        {versions.length === VERSIONS_MAX ? (
          <p class="quiet">
            <code>quorate history KEY</code> shows older versions.
          </p>
        ) : (
          history?.isWhole === false && <button onClick={() => setWantsWhole(true)}>Look further back</button>
        )}
      </Card>
      {history && word !== undefined && (
        <Card title="In a terminal">
          {[current ? `get ${word}` : `undelete ${word}`, `history ${word}`, `audit --key ${word}`].map(
            (words) => (
              <p>
                <Command text={`quorate ${words}`} />
              </p>
            ),
          )}
        </Card>
      )}
    </div>
  );
}

function Absence({ versions }: { readonly versions: readonly Version[] }): VNode {
  const [newest] = versions;
  const deletion = newest?.value === undefined ? newest : undefined;
  const isKept = versions.some(({ value }) => value !== undefined);
  return (
    <p>
      This key doesn't exist{deletion && `: it was deleted at revision ${deletion.revision}`}.{" "}
      {isKept ? (
        <>
          To bring it back, tick "Allow editing", or run <code>quorate undelete KEY --yes</code>.
        </>
      ) : (
        <>
          If its value was compacted, <code>quorate undelete KEY --from BACKUPS</code> may find it.
        </>
      )}{" "}
      With an audit log, <code>quorate audit --key KEY</code> tells who deleted it.
    </p>
  );
}

function Value({ value }: { readonly value: Uint8Array }): VNode {
  const { title, text } = useMemo(() => readableValue(value), [value]);
  return (
    <>
      <p class="quiet">
        {shortened(title)}, {sizeText(value.length)}
      </p>
      <pre tabIndex={0}>{shortened(text, SHOWN_CHARACTERS_MAX)}</pre>
    </>
  );
}

function LeaseLine({ id }: { readonly id: string }): VNode {
  const { value, error } = useLoaded((signal) => readLease(id, false, signal), [id], LEASE_EVERY_MS);
  if (value === undefined) return <Failure to="read its lease" error={error} />;
  return (
    <p>
      Lease <code>{value.id}</code> deletes this key in {durationText(Math.max(0, value.leftSeconds))}, unless
      it is renewed.
    </p>
  );
}

function Change({
  version,
  time,
  before,
  isNewest,
}: {
  readonly version: Version;
  readonly time: RevisionTime | undefined;
  readonly before: Version | undefined;
  readonly isNewest: boolean;
}): VNode {
  const [isChosen, setChosen] = useState<boolean>();
  const isOpen = isChosen ?? isNewest;
  const what = version.value === undefined ? "deleted" : version.version === 1 ? "created" : "changed";
  return (
    <div class="change">
      <button aria-expanded={isOpen} onClick={() => setChosen(!isOpen)}>
        <span>
          {time && (
            <span class="when">
              <WrittenAt {...time} />{" "}
            </span>
          )}
          Revision {version.revision}: {what}
        </span>{" "}
        {version.value && (
          <small>
            version {version.version}, {sizeText(version.value.length)}
          </small>
        )}
      </button>
      {isOpen && <Difference before={before?.value} after={version.value} />}
    </div>
  );
}

function Difference({
  before,
  after,
}: Readonly<Record<"before" | "after", Uint8Array | undefined>>): VNode | null {
  const lines = useMemo(() => before && changedLines(before, after), [before, after]);
  const whole = after ?? before;
  if (lines === undefined) return whole ? <Value value={whole} /> : null;
  if (lines.length === 0) return <p class="quiet">The shown text is the same as before.</p>;
  return (
    <pre tabIndex={0}>
      {lines.map((line) =>
        line.startsWith("+") ? (
          <ins>{line}</ins>
        ) : line.startsWith("-") ? (
          <del>{line}</del>
        ) : (
          <span>{line}</span>
        ),
      )}
    </pre>
  );
}

/** Returns `undefined` if too many lines differ. */
function changedLines(before: Uint8Array, after: Uint8Array | undefined): string[] | undefined {
  const textOf = (value: Uint8Array | undefined): string => (value ? `${readableValue(value).text}\n` : "");
  const options = { context: 3, maxEditLength: CHANGED_LINES_MAX };
  const patch = structuredPatch("", "", textOf(before), textOf(after), undefined, undefined, options);
  return patch?.hunks.flatMap(({ lines }, at) => (at === 0 ? lines : ["…", ...lines]));
}
