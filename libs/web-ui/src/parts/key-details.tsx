import { durationText, keyLabel, sizeText, type RevisionTime } from "@quorate/inspection";
import { compareValues, decodeValue, describeObject, type CompareOptions } from "@quorate/kubernetes";
import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { readLease } from "../gateway/cluster";
import { readVersion, type KeyVersion } from "../gateway/keys";
import { keyHistory, VERSIONS_MAX, type KeyHistory } from "../gateway/watches";
import { polled, useLive } from "../loading";
import { replaceRoute, goTo, useRoute } from "../router";
import { quoteKeyForShell } from "../values/commands";
import { comparisonLines } from "../values/comparison-lines";
import { linkTo, toggleItem } from "../values/view-route";
import { Command } from "./command";
import { BackToList, OpenedHeading, Toggle } from "./controls";
import { KeyEditor } from "./key-editor";
import { Card } from "./layout";
import { Loaded } from "./loaded";
import { useRevisionTimes } from "./revision-times";
import { WrittenAt } from "./times";
import { Differences, Value } from "./value";

const LEASE_POLL_MS = 2000;

/** Shows a key's value, lease and history, and keeps them up to date. */
export function KeyDetails({
  name: keyName,
  isEditing,
}: {
  readonly name: string;
  readonly isEditing: boolean;
}): VNode {
  const route = useRoute();
  const { whole: wantsFullHistory = false, revision } = route;
  const [showSecrets, setShowSecrets] = useState(false);
  const liveHistory = useLive(keyHistory(keyName, wantsFullHistory), [keyName, wantsFullHistory]);
  const quotedKey = quoteKeyForShell(keyName);
  const versions = liveHistory.value?.versions ?? [];
  const newestValue = versions.find(({ value }) => value !== undefined)?.value;
  const isKubernetesSecret = useMemo(
    () => newestValue !== undefined && describeObject(keyName, newestValue)?.hasHidden === true,
    [keyName, newestValue],
  );
  return (
    <div class="stack opened">
      <Card title="Value" aside={<BackToList />}>
        <OpenedHeading key={revision}>{keyLabel(keyName, 1000)}</OpenedHeading>
        {isKubernetesSecret && (
          <Toggle isOn={showSecrets} set={setShowSecrets}>
            Show the Secret's data
          </Toggle>
        )}
        {revision === undefined ? (
          <Loaded live={liveHistory} to="follow this key">
            {(history) => (
              <>
                {history.current?.lease !== undefined && <LeaseLine id={history.current.lease} />}
                {history.current ? (
                  <VersionValue version={history.current} showSecrets={showSecrets} />
                ) : (
                  <MissingKeyNotice {...history} />
                )}
                {isEditing && (
                  <KeyEditor name={keyName} history={history} isHidden={isKubernetesSecret && !showSecrets} />
                )}
              </>
            )}
          </Loaded>
        ) : (
          <EarlierVersion name={keyName} revision={revision} showSecrets={showSecrets} />
        )}
      </Card>
      <Card title="History">
        <Loaded live={liveHistory} to="follow this key">
          {(history) => <History history={history} showSecrets={showSecrets} />}
        </Loaded>
      </Card>
      {liveHistory.value && quotedKey !== undefined && (
        <Card title="In a terminal">
          {[
            liveHistory.value.current ? `get ${quotedKey}` : `undelete ${quotedKey}`,
            `history ${quotedKey}`,
            `audit --key ${quotedKey}`,
          ].map((args) => (
            <p>
              <Command text={`quorate ${args}`} />
            </p>
          ))}
        </Card>
      )}
    </div>
  );
}

function VersionValue({
  version,
  showSecrets,
}: {
  readonly version: KeyVersion;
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
  const route = useRoute();
  const liveVersion = useLive(
    polled((signal) => readVersion(name, revision, signal), { needs: "gateway" }),
    [name, revision],
  );
  return (
    <>
      <p class="notice">
        This is the key at revision {revision}.{" "}
        <a href={linkTo({ ...route, revision: undefined })}>Show the current value</a>
      </p>
      <Loaded live={liveVersion} to="read this version">
        {(version) => {
          if (version === "absent") return <p>The key didn't exist then.</p>;
          if (version === "unknown")
            return <p>The store doesn't have this revision: it was compacted, or is not written yet.</p>;
          return <VersionValue version={version} showSecrets={showSecrets} />;
        }}
      </Loaded>
    </>
  );
}

function MissingKeyNotice({ versions }: KeyHistory): VNode {
  const [newestVersion] = versions;
  const deletion = newestVersion?.value === undefined ? newestVersion : undefined;
  const hasEarlierValue = versions.some(({ value }) => value !== undefined);
  return (
    <p>
      This key doesn't exist{deletion && `: it was deleted at revision ${deletion.revision}`}.{" "}
      {hasEarlierValue ? (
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
  const liveLease = useLive(
    polled((signal) => readLease(id, false, signal), { everyMs: LEASE_POLL_MS }),
    [id],
  );
  return (
    <Loaded live={liveLease} to="read its lease">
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
  const { versions, compactRevision, isFullHistory } = history;
  const route = useRoute();
  const writeTimes = useRevisionTimes(versions.map(({ revision }) => revision));
  const expandedRevisions = route.expanded ?? versions.slice(0, 1).map(({ revision }) => `${revision}`);
  const newestValue = versions.find(({ value }) => value !== undefined)?.value;
  const isKubernetesObject = useMemo(
    () => newestValue !== undefined && "object" in decodeValue(newestValue),
    [newestValue],
  );
  return (
    <>
      {isKubernetesObject && (
        <Toggle isOn={route.noise === true} set={(noise) => replaceRoute({ ...route, noise })}>
          Show noise: status and managedFields
        </Toggle>
      )}
      {versions.map((version, index) => (
        <div key={version.revision} class="change">
          <button
            aria-expanded={expandedRevisions.includes(`${version.revision}`)}
            onClick={() =>
              replaceRoute({ ...route, expanded: toggleItem(expandedRevisions, `${version.revision}`) })
            }
          >
            <ChangeTitle version={version} time={writeTimes.get(version.revision)} />
          </button>
          {expandedRevisions.includes(`${version.revision}`) && (
            <Change
              version={version}
              older={versions[index + 1]}
              options={{
                showSecrets,
                showNoise: route.noise,
                earliest: writeTimes.get(version.revision)?.earliest,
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
        !isFullHistory && <button onClick={() => goTo({ ...route, whole: true })}>Look further back</button>
      )}
    </>
  );
}

function ChangeTitle({
  version,
  time,
}: {
  readonly version: KeyVersion;
  readonly time: RevisionTime | undefined;
}): VNode {
  const actionIfPut = version.version === 1 ? "created" : "changed";
  const action = version.value === undefined ? "deleted" : actionIfPut;
  return (
    <>
      <span>
        {time && (
          <span class="when">
            <WrittenAt {...time} />{" "}
          </span>
        )}
        Revision {version.revision}: {action}
      </span>{" "}
      {version.value && (
        <small>
          version {version.version}, {sizeText(version.value.length)}
        </small>
      )}
    </>
  );
}

/**
 * Shows the diff that a version of a key introduced. `older` is the next older version in the history list;
 * compacted versions may lie between the two.
 */
function Change({
  version,
  older,
  options,
}: {
  readonly version: KeyVersion;
  readonly older: KeyVersion | undefined;
  readonly options: CompareOptions;
}): VNode {
  const route = useRoute();
  const { key, value } = version;
  const previousValue = older?.version === version.version - 1 ? older.value : undefined;
  const comparison = useMemo(() => {
    const valueComparison = previousValue && value && compareValues(key, previousValue, value, options);
    return valueComparison && { writer: valueComparison.writer, lines: comparisonLines(valueComparison) };
  }, [previousValue, value, options.showSecrets, options.showNoise, options.earliest]);
  const linkedVersion = value ? version : older?.value && older;
  return (
    <div class="loaded">
      {comparison?.writer !== undefined && <p class="quiet">Written by {keyLabel(comparison.writer)}</p>}
      {comparison && <Differences lines={comparison.lines} />}
      {value && version.version > 1 && !previousValue && (
        <p class="quiet">The version before this one is not known.</p>
      )}
      {linkedVersion && (
        <p>
          <a href={linkTo({ ...route, revision: linkedVersion.revision })}>
            {value ? "Show this version whole" : "Show the deleted version"}
          </a>
        </p>
      )}
    </div>
  );
}
