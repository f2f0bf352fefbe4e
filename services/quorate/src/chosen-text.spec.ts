import {
  KeyValue,
  type Member,
  type MemberStatus,
  type RangeResult,
  type ResponseHeader,
} from "@quorate/client";
import { warning } from "@quorate/options";
import { renderFindings } from "./admin/check/check-output";
import { CommandError } from "./terminal/command-error";
import { renderLogLine } from "./dev/log-line";
import { renderHistory } from "./client/history-command";
import { renderDone, renderRange } from "./output/kv-output";
import { renderTimeToLive } from "./output/lease-output";
import { renderMemberAddition, renderMembers, renderStatus } from "./admin/members/member-output";
import type { OutputFormat } from "./output/output-format";
import { resultEscaper } from "./output/simple-text";
import { renderDifferences, renderUndoPlan } from "./admin/undelete/undo-output";
import { renderEvent } from "./client/watch-command";
import { renderNames, renderRole, renderUser } from "./admin/users/auth-output";

const CHOSEN = "x\x1b[31m\x9b\u202e\r\nFORGED";
const bytes = Buffer.from(CHOSEN);
const header = { clusterId: 1n, memberId: 2n, revision: 3, term: 4 } as ResponseHeader;
const numbers = { createRevision: 1, modRevision: 1, version: 1, lease: 0n };
const keyValue = new KeyValue({ key: bytes, value: Buffer.from("\x1b]0;title\x07"), ...numbers });
const range = { header, revision: 3, count: 1, more: false, keyValues: [keyValue] } as RangeResult;
const event = {
  type: "put",
  revision: 3,
  resumeRevision: 4,
  isNew: false,
  keyValue,
  previous: keyValue,
} as const;
const member: Member = { id: 2n, name: CHOSEN, peerUrls: [], clientUrls: [CHOSEN], isLearner: false };
const status = {
  ...header,
  leaderId: 2n,
  storageVersion: "1",
  version: CHOSEN,
  errors: [CHOSEN],
} as unknown as MemberStatus;
const atTerminal = (format: OutputFormat) => resultEscaper({ hex: false }, format, true);

const OUTPUTS: Readonly<Record<string, (format: OutputFormat) => Uint8Array | string | undefined>> = {
  get: (format) => renderRange(atTerminal(format)(range), format),
  watch: (format) => renderEvent(atTerminal(format)(event), format),
  history: (format) =>
    renderHistory(
      { revision: 3, compactRevision: 0, more: false, versions: [atTerminal(format)(event)] },
      format,
    ),
  undelete: (format) => {
    const steps = [{ action: "overwrite", past: keyValue, live: keyValue }] as const;
    const views = [undefined, "plan"].map((name) => ({ format, name }));
    const plan = { pastRevision: 3, steps, hazards: [] };
    return Buffer.concat(
      views.flatMap((view) => [...renderUndoPlan(plan, view), ...renderDifferences(steps, view)]),
    );
  },
  "lease timetolive": (format) =>
    renderTimeToLive(
      1n,
      { id: 1n, remainingSeconds: 1, grantedSeconds: 1, keys: [bytes] },
      true,
      format,
      header,
    ),
  "member list": (format) => renderMembers([member], format, header),
  "member add": (format) => renderMemberAddition(CHOSEN, { header, member, members: [member] }, format),
  status: (format) => renderStatus(status, format),
  "user add": (format) => renderDone(`User ${CHOSEN} created`, format, header),
  "user list": (format) => renderNames("users", [CHOSEN], format, header),
  "user get": (format) => renderUser(CHOSEN, [CHOSEN], format, header),
  "role get": (format) =>
    renderRole(CHOSEN, [{ access: "read", range: { start: bytes, end: bytes } }], format, header),
  "doctor and check": (format) =>
    renderFindings([warning(CHOSEN, { text: CHOSEN, remedy: CHOSEN })], format === "json" ? format : "table"),
  "an error": () => new CommandError(`No user is called ${CHOSEN}.`).message,
  "the log of dev": () =>
    renderLogLine("g1", JSON.stringify({ message: CHOSEN, user: CHOSEN }), { color: false, nameWidth: 2 }),
};

describe("text that users chose", () => {
  it.each(Object.entries(OUTPUTS))("%s prints no control character and no forged line", (_name, render) => {
    for (const format of ["simple", "table", "json", "fields"] as const) {
      const text = Buffer.from(render(format)!).toString();
      expect(text).not.toMatch(/(?![\n\t])[\p{Cc}\p{Cf}]/u);
      expect(text).not.toMatch(/(?:^|│ )FORGED/m);
    }
  });

  it("reaches a pipe byte for byte from get and watch, as from etcdctl", () => {
    const binary = new KeyValue({ key: bytes, value: Buffer.of(0xff, 0x1b), ...numbers });
    const lines = Buffer.concat([bytes, Buffer.of(10, 0xff, 0x1b, 10)]);
    const piped = resultEscaper({ hex: false }, "simple", false);
    expect(renderRange(piped({ ...range, keyValues: [binary] }), "simple")).toEqual(lines);
    expect(renderEvent(piped({ ...event, keyValue: binary, previous: undefined }), "simple")).toEqual(
      Buffer.concat([Buffer.from("PUT\n"), lines]),
    );
  });

  it("keeps the lines and tabs of a value on a terminal", () => {
    const document = new KeyValue({
      key: Buffer.from("a\nb"),
      value: Buffer.from("c:\n\td\x1b"),
      ...numbers,
    });
    const shown = atTerminal("simple")({ ...range, keyValues: [document] });
    expect(Buffer.from(renderRange(shown, "simple")).toString()).toBe("a\\nb\nc:\n\td\\u001b\n");
  });
});
