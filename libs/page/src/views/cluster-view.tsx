import { numberText, problemsOf, sizeText, type MemberOverview, type Overview } from "@quorate/inspection";
import type { ComponentChildren, VNode } from "preact";
import { Charts } from "../parts/charts";
import { Card, Table } from "../parts/layout";

const MEMBER_HEAD = [
  "Member",
  "Role",
  "Entries behind",
  "Revision",
  "Data",
  "Free on disk",
  "Disk sync",
  "Memory",
  "Version",
];

export function ClusterView({ overview }: { readonly overview: Overview }): VNode {
  const problems = problemsOf(overview);
  return (
    <>
      {problems.length > 0 && (
        <Card title="Needs attention">
          <ul class="problems">
            {problems.map(({ state, subject, text, remedy }) => (
              <li class={state}>
                <b>
                  {subject}: {text}.
                </b>{" "}
                {remedy}
              </li>
            ))}
          </ul>
        </Card>
      )}
      <Card title="Members">
        <Table
          head={MEMBER_HEAD}
          rows={overview.members.map(memberCells)}
          empty="No member has answered yet."
        />
      </Card>
      {overview.details && <Charts seconds={overview.details.activity.seconds} />}
    </>
  );
}

function memberCells({ name, id, role, state }: MemberOverview): ComponentChildren[] {
  const title = <b title={id}>{name}</b>;
  if (state === undefined)
    return [title, <span class="badge error">down</span>, ...MEMBER_HEAD.slice(2).map(() => "")];
  const { machine } = state;
  return [
    title,
    <span class={role === "leader" ? "badge ok" : "badge"}>{role}</span>,
    numberText(state.lagEntries),
    state.revision,
    sizeText(state.usedBytes),
    machine?.disk && sizeText(machine.disk.freeBytes),
    machine?.syncMs !== undefined && `${numberText(machine.syncMs)} ms`,
    machine && sizeText(machine.memoryBytes),
    `${state.version}, cluster ${state.clusterVersion}`,
  ];
}
