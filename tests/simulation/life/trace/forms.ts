// What a trace holds of the lifecycle's values: their stored, sent and printed forms. Only this file follows a change of their types.
import { remedyText, type MemberRecord, type Refusal, type Wait } from "@quorate/lifecycle";

export const stored = (record: MemberRecord): unknown => record;
export const question = (asked: object): unknown => asked;
export const answers = (heard: object): unknown => heard;
export const report = (told: object | undefined): unknown => told;
export const note = (line: string, details: object | undefined): unknown => [line, details];

export function wait({ text, remedy, isUsual, ms }: Wait): unknown {
  return [text, remedy && remedyText(remedy), isUsual === true, ms];
}

export function refusal({ code, text, remedy }: Refusal): unknown {
  return [code, text, remedy];
}
