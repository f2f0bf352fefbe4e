import { keyLabel, numberText, type RevisionTime } from "@quorate/inspection";
import {
  describeChange,
  isInNamespace,
  isNamespaceName,
  parseRegistryKey,
  REGISTRY_PREFIX,
  type CompareOptions,
} from "@quorate/kubernetes";
import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { changeList, type KeyEvent } from "../gateway/watches";
import { useLive } from "../loading";
import { IfReadable } from "../parts/access";
import { FromRevision, ChangeListNotices } from "../parts/change-list";
import { Command } from "../parts/command";
import { Choice, Field, submitHandler, Toggle } from "../parts/controls";
import { Card } from "../parts/layout";
import { Loaded } from "../parts/loaded";
import { useRevisionTimes } from "../parts/revision-times";
import { WrittenAt } from "../parts/times";
import { Differences } from "../parts/value";
import { replaceRoute, goTo, useRoute } from "../router";
import { quoteKeyForShell } from "../values/commands";
import { comparisonLines } from "../values/comparison-lines";
import { prefixRange } from "../values/key-ranges";
import { choiceOrFirst, linkTo } from "../values/view-route";

const PERIODS_MS = { "10m": 600_000, "1h": 3_600_000, "24h": 86_400_000, all: Infinity };
const PERIODS = Object.keys(PERIODS_MS) as (keyof typeof PERIODS_MS)[];

/**
 * Shows the changes in a Kubernetes namespace. The data of Secrets are always hidden in this view. The Keys
 * view can reveal them on request.
 */
export function KubernetesView(): VNode {
  const route = useRoute();
  const { namespace, prefix = REGISTRY_PREFIX, noise = false } = route;
  const since = choiceOrFirst(PERIODS, route.since);
  const onSearch = submitHandler((field) =>
    goTo({ view: "kubernetes", namespace: field("namespace").trim(), prefix: field("prefix"), since, noise }),
  );
  return (
    <Card title="Changes in a namespace">
      <form onSubmit={onSearch}>
        <Field label="Namespace" name="namespace" value={namespace} />
        <Field
          label="Prefix of the API server"
          name="prefix"
          value={route.prefix}
          placeholder={REGISTRY_PREFIX}
        />
        <button>Show changes</button>
      </form>
      <p class="buttons">
        <Choice
          label="Period"
          choices={PERIODS}
          chosen={since}
          choose={(chosen) => goTo({ ...route, since: chosen, from: undefined })}
        />
        <Toggle isOn={noise} set={(isOn) => replaceRoute({ ...route, noise: isOn })}>
          Show noise: leases, events, status and managedFields
        </Toggle>
      </p>
      {namespace !== undefined && !isNamespaceName(namespace) && (
        <p class="failure">This can't be the name of a namespace.</p>
      )}
      {namespace !== undefined && isNamespaceName(namespace) && (
        <IfReadable range={prefixRange(prefix)}>
          <FromRevision prefix={prefix} agoMs={PERIODS_MS[since]}>
            {(from) => (
              <Changes
                namespace={namespace}
                prefix={prefix.replace(/\/?$/, "/")}
                from={from}
                showNoise={noise}
              />
            )}
          </FromRevision>
          <p class="quiet">
            A terminal is faster in a large cluster, lists all changes, and also reads the backups:{" "}
            <Command text={equivalentCommand(namespace, prefix, since, noise)} />
          </p>
        </IfReadable>
      )}
    </Card>
  );
}

/** Returns the CLI command that lists the same changes as this view. */
function equivalentCommand(namespace: string, prefix: string, since: string, showNoise: boolean): string {
  return [
    "quorate changes",
    ...(prefix === REGISTRY_PREFIX ? [] : [quoteKeyForShell(prefix) ?? "PREFIX"]),
    `--kubernetes-namespace ${namespace}`,
    ...(since === "all" ? [] : [`--since ${since}`]),
    ...(showNoise ? ["--show-noise"] : []),
  ].join(" ");
}

function Changes({
  namespace,
  prefix,
  from,
  showNoise,
}: {
  readonly namespace: string;
  readonly prefix: string;
  readonly from: number;
  readonly showNoise: boolean;
}): VNode {
  const options = { prefix, showNoise };
  const toItem = (event: KeyEvent): KeyEvent | "noise" | undefined => {
    const registryKey = parseRegistryKey(event.key, prefix);
    if (registryKey === undefined || !isInNamespace(registryKey, namespace)) return undefined;
    return describeEvent(event, options).noise === undefined ? event : "noise";
  };
  const liveChanges = useLive(changeList({ key: prefix, from, withPrevious: true }, toItem), [
    namespace,
    prefix,
    from,
    showNoise,
  ]);
  const writeTimes = useRevisionTimes(liveChanges.value?.items.map(({ revision }) => revision) ?? []);
  return (
    <Loaded live={liveChanges} to="follow this namespace">
      {(list) => (
        <>
          <ChangeListNotices {...list} />
          {/** A watch over HTTP can't report that it has caught up. So this notice stays until a change arrives that shows it. */}
          {list.nextRevision <= list.firstRevision && (
            <p class="notice">
              The history is read up to revision {list.nextRevision - 1} of {list.firstRevision}. Further
              changes appear as they are found.
            </p>
          )}
          {list.items.length === 0 && <p class="quiet">No change was found so far.</p>}
          {list.items.map((event) => (
            <ObjectChange
              key={`${event.revision} ${event.key}`}
              event={event}
              time={writeTimes.get(event.revision)}
              options={options}
            />
          ))}
          {list.noiseCount > 0 && (
            <p class="quiet">Changes left out as noise: {numberText(list.noiseCount)}.</p>
          )}
        </>
      )}
    </Loaded>
  );
}

function describeEvent(
  { key, previous, value, version }: KeyEvent,
  options: CompareOptions,
): ReturnType<typeof describeChange> {
  return describeChange({ key, before: previous, after: value, isCreation: version === 1 }, options);
}

function ObjectChange({
  event,
  time,
  options,
}: {
  readonly event: KeyEvent;
  readonly time: RevisionTime | undefined;
  readonly options: CompareOptions;
}): VNode {
  const { key, revision, value } = event;
  const { subject, action, writer, lines } = useMemo(() => {
    const change = describeEvent(event, { ...options, earliest: time?.earliest });
    return { ...change, lines: comparisonLines(change) };
  }, [event, time?.earliest]);
  return (
    <div class="loaded">
      <p>
        <span class="when">
          {time && <WrittenAt {...time} />} revision {revision}
        </span>{" "}
        {/** For a deleted object, link to the revision just before its deletion. */}
        <a
          href={linkTo({
            view: "keys",
            key,
            revision: value ? revision : revision - 1,
            expanded: [`${revision}`],
          })}
        >
          {keyLabel(subject)}
        </a>{" "}
        {action}
        {writer !== undefined && ` by ${keyLabel(writer)}`}
      </p>
      {lines.length > 0 && <Differences lines={lines} />}
    </div>
  );
}
