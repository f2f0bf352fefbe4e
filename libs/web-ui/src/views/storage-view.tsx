import {
  alarmProblem,
  durationText,
  growthText,
  historyText,
  numberText,
  quotaTable,
  RANKING_ROWS_MAX,
  percentText,
  keyLabel,
  sizeText,
  USAGE_ORDERS,
  usageTree,
  type Overview,
  type OverviewDetails,
  type UsageRow,
  type QuotaGauge,
  type UsageTreeOptions,
} from "@quorate/inspection";
import type { ComponentChildren, VNode } from "preact";
import { readLease, readLeaseIds, readUsage, type Lease } from "../gateway/cluster";
import { polled, useLive } from "../loading";
import { IfReadable, WithRights } from "../parts/access";
import { Advice, Command } from "../parts/command";
import { Choice } from "../parts/controls";
import { useEvents } from "../parts/events";
import { Card, Table } from "../parts/layout";
import { Loaded } from "../parts/loaded";
import { replaceRoute, useRoute } from "../router";
import { backupLines } from "../values/backup-lines";
import { prefixRange } from "../values/key-ranges";
import { choiceOrFirst, linkTo } from "../values/view-route";

/**
 * The sizes of prefixes are polled rarely, because measuring them costs a member more than any other request
 * of the web UI.
 */
const PREFIXES_POLL_MS = 60_000;
const SHOWN_LEASES_MAX = 10;
const LEASES_POLL_MS = 2000;
/** If there are more leases than this, the list of all leases is polled less often. */
const FEW_LEASES_MAX = 1000;
const MANY_LEASES_POLL_MS = 30_000;

type SortOrder = UsageTreeOptions["order"];
const SORT_ORDERS = Object.keys(USAGE_ORDERS) as SortOrder[];

export function StorageView({ overview }: { readonly overview: Overview }): VNode {
  const route = useRoute();
  const { prefix = "" } = route;
  const order = choiceOrFirst(SORT_ORDERS, route.order);
  return (
    <>
      <div class="columns">
        <SpaceCard overview={overview} />
        <Card title="Backups">
          {overview.details ? (
            <Backups details={overview.details} time={overview.time} />
          ) : (
            <p>Only users with the role root may see the backups.</p>
          )}
        </Card>
      </div>
      {overview.details && <Quotas gauges={overview.details.quotas} />}
      <Card title="Largest prefixes">
        <IfReadable
          range={prefixRange(prefix)}
          routeForPrefix={(readablePrefix) => ({ view: "storage", prefix: readablePrefix })}
        >
          <Choice
            label="Sort by"
            choices={SORT_ORDERS}
            chosen={order}
            choose={(chosen) => replaceRoute({ ...route, order: chosen })}
          />
          <Prefixes prefix={prefix} order={order} />
        </IfReadable>
      </Card>
      <Card title="Leases">
        <WithRights>
          {({ readsAll }) =>
            readsAll ? <Leases /> : <p>Only users who may read all keys see the leases.</p>
          }
        </WithRights>
      </Card>
    </>
  );
}

function SpaceCard({ overview }: { readonly overview: Overview }): VNode {
  const { members, alarms } = overview;
  const [largestMemberState] = members
    .flatMap(({ state }) => state ?? [])
    .sort((a, b) => b.usedBytes - a.usedBytes);
  if (largestMemberState === undefined)
    return (
      <Card title="Space">
        <p class="failure">No member answers this gateway, so the size and the alarms are unknown.</p>
      </Card>
    );
  const { usedBytes, quotaBytes } = largestMemberState;
  return (
    <Card title="Space">
      <p>
        Keys, values and history take <b>{sizeText(usedBytes)}</b>
        {quotaBytes > 0 && `: ${percentText(usedBytes, quotaBytes)} of the quota of ${sizeText(quotaBytes)}`}.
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
  const { head, rows } = quotaTable(gauges, RANKING_ROWS_MAX);
  const rowsWithProgressBars = rows.map((cells, index) => [
    ...cells.slice(0, -1),
    <>
      <progress aria-hidden value={gauges[index]!.used} max={gauges[index]!.limit} />{" "}
      <span class="share">{cells.at(-1)}</span>
    </>,
  ]);
  return (
    <Card title="Fullest quotas">
      <Table
        head={head}
        rows={rowsWithProgressBars}
        numeric={[2, 3, 4]}
        empty="No prefix or user has a quota."
      />
      {gauges.length === 0 && (
        <p class="quiet">
          Set one with <Command text="quorate quota set" />.
        </p>
      )}
    </Card>
  );
}

function Backups({ details, time }: { readonly details: OverviewDetails; readonly time: number }): VNode {
  return (
    <Loaded live={useEvents()} to="read the timeline">
      {(events) =>
        backupLines(details, events, time).map(({ text, isFailure }) => (
          <p class={isFailure === true ? "failure" : undefined}>
            <Advice text={text} />
          </p>
        ))
      }
    </Loaded>
  );
}

function Prefixes({ prefix, order }: { readonly prefix: string; readonly order: SortOrder }): VNode {
  const measurePrefixes = (signal: AbortSignal): Promise<UsageRow[]> =>
    usageTree(prefix, { depthMax: 3, entriesMax: 10, order }, (childPrefix) =>
      readUsage(childPrefix, "", signal),
    );
  const livePrefixSizes = useLive(polled(measurePrefixes, { everyMs: PREFIXES_POLL_MS }), [prefix, order]);
  return (
    <Loaded live={livePrefixSizes} to="measure the keys">
      {(rows) => (
        <Table
          head={["Prefix or key", "Size", "Share", "Keys", "Growth"]}
          numeric={[1, 2, 3, 4]}
          rows={rows.map((row) => prefixCells(row, rows[0]!.bytes))}
          empty=""
        />
      )}
    </Loaded>
  );
}

function prefixCells(row: UsageRow, totalBytes: number): ComponentChildren[] {
  return [
    <a
      style={{ marginLeft: `${row.depth}em` }}
      href={linkTo({ view: "keys", [row.isPrefix ? "prefix" : "key"]: row.name })}
    >
      {keyLabel(row.name) || "All keys"}
    </a>,
    sizeText(row.bytes),
    <>
      <progress aria-hidden value={row.bytes} max={totalBytes || 1} />{" "}
      <span class="share">{percentText(row.bytes, totalBytes)}</span>
    </>,
    numberText(row.keys),
    growthText(row),
  ];
}

interface OldestLeases {
  readonly leases: readonly Lease[];
  /**
   * The result of the last listing of all leases: their number, the ids of the oldest, and the time of the
   * listing.
   */
  readonly listing: { readonly count: number; readonly oldest: readonly string[]; readonly listedAt: number };
}

async function readOldestLeases(
  signal: AbortSignal,
  previousResult: OldestLeases | undefined,
): Promise<OldestLeases> {
  let listing = previousResult?.listing;
  if (!listing || listing.count <= FEW_LEASES_MAX || Date.now() - listing.listedAt >= MANY_LEASES_POLL_MS) {
    const ids = await readLeaseIds(signal);
    listing = { count: ids.length, oldest: ids.slice(0, SHOWN_LEASES_MAX), listedAt: Date.now() };
  }
  const leases = await Promise.all(listing.oldest.map((id) => readLease(id, true, signal)));
  return { listing, leases: leases.filter(({ leftSeconds }) => leftSeconds >= 0) };
}

function Leases(): VNode {
  const liveLeases = useLive(polled(readOldestLeases, { everyMs: LEASES_POLL_MS }), []);
  return (
    <Loaded live={liveLeases} to="list the leases">
      {({ leases, listing }) => (
        <>
          <Table
            head={["Lease", "Time left", "Keys", "First key"]}
            numeric={[1, 2]}
            rows={leases.map(({ id, leftSeconds, grantedSeconds, keys }) => [
              <code>{id}</code>,
              `${durationText(leftSeconds)} of ${durationText(grantedSeconds)}`,
              numberText(keys.length),
              keys[0] && <a href={linkTo({ view: "keys", key: keys[0] })}>{keyLabel(keys[0])}</a>,
            ])}
            empty={listing.count > SHOWN_LEASES_MAX ? "" : "There are no leases."}
          />
          {listing.count > SHOWN_LEASES_MAX && (
            <p class="quiet">These are the oldest of {numberText(listing.count)} leases.</p>
          )}
        </>
      )}
    </Loaded>
  );
}
