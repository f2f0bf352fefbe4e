import { durationText, keyLabel, sizeText, type RevisionTime } from "@quorate/inspection";
import { compareValues, decodeValue, describeObject, type CompareOptions } from "@quorate/kubernetes";
import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { readLease } from "../gateway/cluster";
import { readVersion, type Version } from "../gateway/keys";
import { keyHistory, VERSIONS_MAX, type KeyHistory } from "../gateway/watches";
import { polled, useLive } from "../loading";
import { adjustTo, goTo, usePlace } from "../place";
import { shellWord } from "../values/commands";
import { comparisonLines } from "../values/comparison-lines";
import { linkTo, toggled } from "../values/place-text";
import { Command } from "./command";
import { BackToList, OpenedHeading, Toggle } from "./controls";
import { KeyEditor } from "./key-editor";
import { Card } from "./layout";
import { Loaded } from "./loaded";
import { useRevisionTimes } from "./revision-times";
import { WrittenAt } from "./times";
import { Differences, Value } from "./value";

const LEASE_EVERY_MS = 2000;

/** A key's value, lease and history. All of them follow its changes. */
export function KeyDetails({
  name,
  isEditing,
}: {
  readonly name: string;
  readonly isEditing: boolean;
}): VNode {
  const place = usePlace();
  const { whole = false, revision } = place;
  const [showSecrets, setShowSecrets] = useState(false);
  const live = useLive(keyHistory(name, whole), [name, whole]);
  const word = shellWord(name);
  const versions = live.value?.versions ?? [];
  const newest = versions.find(({ value }) => value !== undefined)?.value;
  const isSecret = useMemo(
    () => newest !== undefined && describeObject(name, newest)?.hasHidden === true,
    [name, newest],
  );
  return (
    <div class="stack opened">
      <Card title="Value" aside={<BackToList />}>
        <OpenedHeading key={revision}>{keyLabel(name, 1000)}</OpenedHeading>
        {isSecret && (
          <Toggle isOn={showSecrets} set={setShowSecrets}>
            Show the Secret's data
          </Toggle>
        )}
        {revision === undefined ? (
          <Loaded live={live} to="follow this key">
            {(history) => (
              <>
                {history.current?.lease !== undefined && <LeaseLine id={history.current.lease} />}
                {history.current ? (
                  <WholeVersion version={history.current} showSecrets={showSecrets} />
                ) : (
                  <Absence {...history} />
                )}
                {isEditing && <KeyEditor name={name} history={history} isHidden={isSecret && !showSecrets} />}
              </>
            )}
          </Loaded>
        ) : (
          <EarlierVersion name={name} revision={revision} showSecrets={showSecrets} />
        )}
      </Card>
      <Card title="History">
        <Loaded live={live} to="follow this key">
          {(history) => <History history={history} showSecrets={showSecrets} />}
        </Loaded>
      </Card>
      {live.value && word !== undefined && (
        <Card title="In a terminal">
          {[
            live.value.current ? `get ${word}` : `undelete ${word}`,
            `history ${word}`,
            `audit --key ${word}`,
          ].map((words) => (
            <p>
              <Command text={`quorate ${words}`} />
            </p>
          ))}
        </Card>
      )}
    </div>
  );
}

function WholeVersion({
  version,
  showSecrets,
}: {
  readonly version: Version;
  readonly showSecrets: boolean;
}): VNode {
  const { key, revision, value } = version;
  return <Value value={value!} context={{ key, revision, showSecrets }} fileName={`${key}.${revision}`} />;
}

function EarlierVersion({
  name,
  revision,
  showSecrets,
}: {
  readonly name: string;
  readonly revision: number;
  readonly showSecrets: boolean;
}): VNode {
  const place = usePlace();
  const live = useLive(
    polled((signal) => readVersion(name, revision, signal), { needs: "gateway" }),
    [name, revision],
  );
  return (
    <>
      <p class="notice">
        This is the key at revision {revision}.{" "}
        <a href={linkTo({ ...place, revision: undefined })}>Show the current value</a>
      </p>
      <Loaded live={live} to="read this version">
        {(found) => {
          if (found === "absent") return <p>The key didn't exist then.</p>;
          if (found === "unknown")
            return <p>The store doesn't have this revision: it was compacted, or is not written yet.</p>;
          return <WholeVersion version={found} showSecrets={showSecrets} />;
        }}
      </Loaded>
    </>
  );
}

function Absence({ versions }: KeyHistory): VNode {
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

function LeaseLine({ id }: { readonly id: string }): VNode {
  const live = useLive(
    polled((signal) => readLease(id, false, signal), { everyMs: LEASE_EVERY_MS }),
    [id],
  );
  return (
    <Loaded live={live} to="read its lease">
      {(lease) => (
        <p>
          Lease <code>{lease.id}</code> deletes this key in {durationText(Math.max(0, lease.leftSeconds))},
          unless it is renewed.
        </p>
      )}
    </Loaded>
  );
}

function History({
  history,
  showSecrets,
}: {
  readonly history: KeyHistory;
  readonly showSecrets: boolean;
}): VNode {
  const { versions, compactRevision, isWhole } = history;
  const place = usePlace();
  const times = useRevisionTimes(versions.map(({ revision }) => revision));
  const expanded = place.expanded ?? versions.slice(0, 1).map(({ revision }) => `${revision}`);
  const newest = versions.find(({ value }) => value !== undefined)?.value;
  const isObject = useMemo(() => newest !== undefined && "object" in decodeValue(newest), [newest]);
  return (
    <>
      {isObject && (
        <Toggle isOn={place.noise === true} set={(noise) => adjustTo({ ...place, noise })}>
          Show noise: status and managedFields
        </Toggle>
      )}
      {versions.map((version, at) => (
        <div key={version.revision} class="change">
          <button
            aria-expanded={expanded.includes(`${version.revision}`)}
            onClick={() => adjustTo({ ...place, expanded: toggled(expanded, `${version.revision}`) })}
          >
            <ChangeTitle version={version} time={times.get(version.revision)} />
          </button>
          {expanded.includes(`${version.revision}`) && (
            <Change
              version={version}
              older={versions[at + 1]}
              options={{
                showSecrets,
                showNoise: place.noise,
                earliest: times.get(version.revision)?.earliest,
              }}
            />
          )}
        </div>
      ))}
      {versions.length === 0 && <p class="quiet">No change of this key was found so far.</p>}
      {compactRevision !== undefined && (
        <p class="quiet">The history before revision {compactRevision} was compacted.</p>
      )}
      {versions.length === VERSIONS_MAX ? (
        <p class="quiet">
          <code>quorate history KEY</code> shows older versions.
        </p>
      ) : (
        !isWhole && <button onClick={() => goTo({ ...place, whole: true })}>Look further back</button>
      )}
    </>
  );
}

function ChangeTitle({
  version,
  time,
}: {
  readonly version: Version;
  readonly time: RevisionTime | undefined;
}): VNode {
  const what = version.value === undefined ? "deleted" : version.version === 1 ? "created" : "changed";
  return (
    <>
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
    </>
  );
}

/** @param props `older` is the next version in the list. Compacted ones may lie between the two. */
function Change({
  version,
  older,
  options,
}: {
  readonly version: Version;
  readonly older: Version | undefined;
  readonly options: CompareOptions;
}): VNode {
  const place = usePlace();
  const { key, value } = version;
  const before = older?.version === version.version - 1 ? older.value : undefined;
  const comparison = useMemo(() => {
    const compared = before && value && compareValues(key, before, value, options);
    return compared && { writer: compared.writer, lines: comparisonLines(compared) };
  }, [before, value, options.showSecrets, options.showNoise, options.earliest]);
  const shown = value ? version : older?.value && older;
  return (
    <div class="loaded">
      {comparison?.writer !== undefined && <p class="quiet">Written by {keyLabel(comparison.writer)}</p>}
      {comparison && <Differences lines={comparison.lines} />}
      {value && version.version > 1 && !before && (
        <p class="quiet">The version before this one is not known.</p>
      )}
      {shown && (
        <p>
          <a href={linkTo({ ...place, revision: shown.revision })}>
            {value ? "Show this version whole" : "Show the deleted version"}
          </a>
        </p>
      )}
    </div>
  );
}
