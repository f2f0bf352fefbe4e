// What a trace holds of the lifecycle's values: their stored, sent and printed forms. Only this file follows a change of their types.
import {
  remedyText,
  SIDE_STATE_NAMES,
  type MemberRecord,
  type SideReport,
  type WaitDescription,
} from "@quorate/lifecycle";
import { encodeRecord } from "@quorate/member-folder";
import type { Ending, Machine } from "../machine";

const QUESTIONS: Record<string, string> = { admission: "verdict", dryRun: "trial", ownData: "copy" };
const NOTES = [
  ["finishes recovery-by-restore", "finishes recovery"],
  ["ends its recovery", "ends its succession"],
] as const;

export const stored = (record: MemberRecord): unknown => encodeRecord(record);

export function question({ about, request, leader, ...rest }: any): unknown {
  const notice = leader && { ...leader, sideReport: undefined, claim: report(leader.sideReport) };
  return { ...rest, about: QUESTIONS[about] ?? about, application: request, leader: notice };
}

export function answers({ admission, dryRun, founders }: any): unknown {
  const sent = (verdict: object | undefined): unknown => verdict && { ...verdict, cause: undefined };
  return { verdict: sent(admission), trial: sent(dryRun), founders };
}

export function report(told: SideReport | undefined): unknown {
  return told && { ...told, state: undefined, kind: SIDE_STATE_NAMES[told.state] };
}

export function note(line: string, details: any): unknown {
  const text = NOTES.reduce((changed, [now, before]) => changed.replace(now, before), line);
  if (details?.remedy?.kind === "ending") return [text, { remedy: details.remedy.text }];
  return [text, details?.etcdRestore ? stored(details) : details];
}

export function wait(described: WaitDescription | undefined, ms: number | undefined): unknown {
  const { text, remedy, isUsual } = described ?? {};
  return [text, remedy && remedyText(remedy), isUsual === true, ms];
}

export function refusal(machine: Machine, ending: Ending): unknown {
  const code = ending.kind === "id-in-use" ? "member-claimed" : "member-identity";
  const described = { code, ...machine.describe(ending) };
  return [described.code, described.text, described.remedy];
}
