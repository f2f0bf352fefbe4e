import {
  alarmProblem,
  durationText,
  growthText,
  historyText,
  numberText,
  queueTable,
  quotaTable,
  ROWS_MAX,
  shareText,
  shortened,
  sizeText,
  USAGE_ORDERS,
  usageTree,
  type Overview,
  type QuotaGauge,
  type UsageTreeOptions,
} from "@quorate/inspection";
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { readLease, readLeaseIds, readUsage } from "../gateway/cluster";
import { useLoaded } from "../loading";
import { Advice, Command } from "../parts/command";
import { Card, Failure, Table } from "../parts/layout";
import { linkTo } from "../place";
import { backupLines, type BackupLine } from "../values/backup-lines";

/** Measuring costs a member more than anything else on the page. */
const PREFIXES_EVERY_MS = 60_000;
const LEASES_MAX = 10;

type Order = UsageTreeOptions["order"];

export function StorageView({ overview }: { readonly overview: Overview }): VNode {
  return (
    <>
      <div class="columns">
        <Space overview={overview} />
        <Card title="Backups">
          {backupCard(overview).map(({ text, isFailure }) => (
            <p class={isFailure === true ? "failure" : undefined}>
              <Advice text={text} />
            </p>
          ))}
        </Card>
      </div>
      {overview.details?.queues && (
        <Card title="Work queues">
          <Table {...queueTable(overview.details.queues)} numeric={[1, 2, 3, 4, 5]} empty="" />
        </Card>
      )}
      {overview.details && <Quotas gauges={overview.details.quotas} />}
      <Prefixes />
      <Leases />
    </>
  );
}

function Space({ overview }: { readonly overview: Overview }): VNode {
  const { members, alarms } = overview;
  const [fullest] = members.flatMap(({ state }) => state ?? []).sort((a, b) => b.usedBytes - a.usedBytes);
  const { usedBytes = 0, quotaBytes = 0 } = fullest ?? {};
  return (
    <Card title="Space">
      <p>
        Keys, values and history take <b>{sizeText(usedBytes)}</b>
        {quotaBytes > 0 && `: ${shareText(usedBytes, quotaBytes)} of the quota of ${sizeText(quotaBytes)}`}.
      </p>
      <p>{historyText(overview)}</p>
      {alarms.length === 0 && <p class="quiet">No alarm is active.</p>}
      {alarms.map(({ type, memberId }) => {
        const { text, remedy } = alarmProblem(type, memberId);
        return (
          <p class="failure">
            Alarm {type}: {text}. <Advice text={remedy} />
          </p>
        );
      })}
    </Card>
  );
}

function Quotas({ gauges }: { readonly gauges: readonly QuotaGauge[] }): VNode {
  const { head, rows } = quotaTable(gauges, ROWS_MAX);
  const withBars = rows.map((cells, at) => [
    ...cells.slice(0, -1),
    <>
      <progress aria-hidden value={gauges[at]!.used} max={gauges[at]!.limit} />{" "}
      <span class="share">{cells.at(-1)}</span>
    </>,
  ]);
  return (
    <Card title="Fullest quotas">
      <Table head={head} rows={withBars} numeric={[2, 3, 4]} empty="No prefix or user has a quota." />
      {gauges.length === 0 && (
        <p class="quiet">
          Set one with <Command text="quorate quota set" />.
        </p>
      )}
    </Card>
  );
}

function backupCard({ details, time }: Overview): BackupLine[] {
  if (details === undefined) return [{ text: "Only users with the role root may see the backups." }];
  if (details.backups === undefined)
    return [{ text: "No backup agent runs. Start one: quorate backup agent --target DIRECTORY." }];
  return backupLines(details.backups, time);
}

function Prefixes(): VNode {
  const [order, setOrder] = useState<Order>("size");
  const { value = [], error } = useLoaded(
    (signal) =>
      usageTree("", { depthMax: 3, entriesMax: 10, order }, (prefix) => readUsage(prefix, "", signal)),
    [order],
    PREFIXES_EVERY_MS,
  );
  const total = value[0]?.bytes ?? 0;
  const rows = value.map((row) => [
    <a
      style={{ marginLeft: `${row.depth}em` }}
      href={linkTo({ view: "keys", [row.isPrefix ? "prefix" : "key"]: row.name })}
    >
      {shortened(row.name) || "All keys"}
    </a>,
    sizeText(row.bytes),
    <>
      <progress aria-hidden value={row.bytes} max={total || 1} />{" "}
      <span class="share">{shareText(row.bytes, total)}</span>
    </>,
    numberText(row.keys),
    growthText(row),
  ]);
  return (
    <Card title="Largest prefixes">
      <label>
        Sort by{" "}
        <select onChange={({ currentTarget }) => setOrder(currentTarget.value as Order)}>
          {Object.keys(USAGE_ORDERS).map((name) => (
            <option>{name}</option>
          ))}
        </select>
      </label>
      <Failure
        to="measure all keys"
        error={error}
        ifDenied="Keys shows the sizes of a prefix that you may read."
      />
      <Table
        head={["Prefix or key", "Size", "Share", "Keys", "Growth"]}
        numeric={[1, 2, 3, 4]}
        rows={rows}
        empty={error ? "" : "Counting…"}
      />
    </Card>
  );
}

/** Read only once, because a store may have very many leases. */
function Leases(): VNode {
  const { value, error } = useLoaded(async (signal) => {
    const ids = await readLeaseIds(signal);
    const leases = await Promise.all(ids.slice(0, LEASES_MAX).map((id) => readLease(id, true, signal)));
    return { count: ids.length, leases: leases.filter(({ leftSeconds }) => leftSeconds >= 0) };
  }, []);
  const rows = value?.leases.map(({ id, leftSeconds, grantedSeconds, keys }) => [
    <code>{id}</code>,
    `${durationText(leftSeconds)} of ${durationText(grantedSeconds)}`,
    numberText(keys.length),
    keys[0] && <a href={linkTo({ view: "keys", key: keys[0] })}>{shortened(keys[0])}</a>,
  ]);
  return (
    <Card title="Leases">
      <Failure to="list the leases" error={error} />
      {rows && (
        <Table
          head={["Lease", "Time left", "Keys", "First key"]}
          numeric={[1, 2]}
          rows={rows}
          empty="There are no leases."
        />
      )}
      {value && value.count > LEASES_MAX && (
        <p class="quiet">These are the oldest of {numberText(value.count)} leases.</p>
      )}
    </Card>
  );
}
