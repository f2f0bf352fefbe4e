import {
  downSince,
  numberText,
  findProblems,
  roundTripsText,
  groupBySite,
  sizeText,
  siteMembersText,
  summarizeWitness,
  witnessText,
  type ClusterEvent,
  type MemberOverview,
  type Overview,
  type ServiceOverview,
} from "@quorate/inspection";
import type { ComponentChildren, VNode } from "preact";
import { Charts } from "../parts/charts";
import { Advice } from "../parts/command";
import { Events, useEvents } from "../parts/events";
import { Card, Table } from "../parts/layout";
import { Loaded } from "../parts/loaded";
import { StatusIcon } from "../parts/status-icon";
import { Time, uptimeText } from "../parts/times";
import { linkTo } from "../values/view-route";

const MEMBER_COLUMNS = [
  "Member",
  "Role",
  "Address and id",
  "Uptime",
  "Entries behind",
  "Revision",
  "Data",
  "Free on disk",
  "Disk sync",
  "Memory",
  "Version",
];
const RECENT_EVENT_COUNT = 10;

export function ClusterView({ overview }: { readonly overview: Overview }): VNode {
  const timeline = useEvents();
  const events = timeline.value ?? [];
  const { members, details, time } = overview;
  const problems = findProblems(overview);
  const sites = groupBySite(members);
  const witness = summarizeWitness(members);
  return (
    <>
      {problems.length > 0 && (
        <Card title="Needs attention">
          <ul class="problems">
            {problems.map(({ state, subject, text, remedy }) => (
              <li class={state}>
                <StatusIcon tone={state} />
                <p>
                  <b>
                    {subject}: {text}.
                  </b>{" "}
                  <Advice text={remedy} />
                </p>
              </li>
            ))}
          </ul>
        </Card>
      )}
      <Card title="Members">
        <Table
          head={MEMBER_COLUMNS}
          numeric={[3, 4, 5, 6, 7, 8, 9, 10]}
          rows={members.map((member) => memberCells(member, overview, events))}
          empty="No member has answered yet."
        />
      </Card>
      {witness && (
        <Card title="Witness">
          <p>
            <b>{witness.address}</b>: {witnessText(witness, members)}.
          </p>
        </Card>
      )}
      {sites.length > 0 && (
        <Card title="Sites">
          <Table
            head={["Site", "Members", "The cluster survives its loss", "Round-trip times"]}
            rows={sites.map((site) => [
              <b>{site.name}</b>,
              siteMembersText(site),
              site.isLossSurvived ? "yes" : "no",
              roundTripsText(site),
            ])}
            numeric={[]}
            empty=""
          />
        </Card>
      )}
      {details && <Charts seconds={details.activity.seconds} time={time} events={events} />}
      <div class={details && "columns uneven"}>
        {details && (
          <Card title="Services">
            <Table
              head={["Service", "Address or host", "Activity", "Uptime", "Version"]}
              numeric={[3, 4]}
              rows={details.services.map((service) => serviceCells(service, time))}
              empty="No service has reported yet."
            />
          </Card>
        )}
        <Card title="Recent events" aside={<a href={linkTo({ view: "timeline" })}>All events</a>}>
          <Loaded live={timeline} to="read the timeline">
            {(allEvents) =>
              allEvents.length === 0 ? (
                <p class="quiet">No event is known.</p>
              ) : (
                <Events events={allEvents.slice(-RECENT_EVENT_COUNT).reverse()} />
              )
            }
          </Loaded>
        </Card>
      </div>
    </>
  );
}

function memberCells(
  member: MemberOverview,
  overview: Overview,
  events: readonly ClusterEvent[],
): ComponentChildren[] {
  const { name, id, role, state, clientUrls } = member;
  const address = (
    <>
      {clientUrls.map((url) => (
        <div>{url}</div>
      ))}
      <code class="id">{id}</code>
    </>
  );
  if (state === undefined) return [<b>{name}</b>, ...unresponsiveCells(member, address, overview, events)];
  const { machine } = state;
  const problemLabel = state.fault !== undefined ? "faulty" : member.absence && "out of sync";
  const roleLabel = member.isStandby ? "standby" : role;
  return [
    <b>{name}</b>,
    <span class={problemLabel === undefined ? `badge ${role}` : "badge error"}>
      {problemLabel ?? (member.isSpare ? "spare" : roleLabel)}
    </span>,
    address,
    uptimeText(machine?.process.startedAt, overview.time),
    numberText(state.lagEntries),
    numberText(state.revision),
    sizeText(state.usedBytes),
    machine?.disk && sizeText(machine.disk.freeBytes),
    machine?.syncMs !== undefined && `${numberText(machine.syncMs)} ms`,
    machine && sizeText(machine.memoryBytes),
    <>
      {state.version} <small>cluster {state.clusterVersion}</small>
    </>,
  ];
}

function unresponsiveCells(
  { id, isUnstarted, silentSince }: MemberOverview,
  address: VNode,
  { members }: Overview,
  events: readonly ClusterEvent[],
): ComponentChildren[] {
  // If no member responds at all, the members may be fine, and this gateway may be partitioned from them.
  if (members.every(({ state }) => state === undefined))
    return [<span class="badge">unknown</span>, address, "This gateway can't ask it."];
  const downSinceTime = downSince(events, id) ?? silentSince;
  return [
    <span class="badge error">down</span>,
    address,
    <span class="failure">
      {isUnstarted
        ? "never started"
        : downSinceTime !== undefined && (
            <>
              down since <Time time={downSinceTime} />
            </>
          )}
    </span>,
  ];
}

function serviceCells(
  { kind, name, address, work, startedAt, version, silentSince }: ServiceOverview,
  now: number,
): ComponentChildren[] {
  const title = (
    <span>
      <span class="quiet">{kind}</span> <b>{name}</b>
    </span>
  );
  if (silentSince === undefined) return [title, address, work, uptimeText(startedAt, now), version];
  return [
    title,
    address,
    <span class="failure">
      silent, last seen <Time time={silentSince} />
    </span>,
  ];
}
