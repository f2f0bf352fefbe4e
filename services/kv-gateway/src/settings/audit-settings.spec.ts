import { checkAuditSettings } from "./audit-settings";

const settings = {
  auditLog: "audit.log",
  auditLogRequests: ["write", "denied", "DeleteRange"],
  auditLogSubject: "off",
  auditLogWhenBehind: "lose",
} as const;

describe("the settings of the audit log", () => {
  it("may name kinds of requests and operations, but no others", () => {
    expect(checkAuditSettings(settings)).toEqual([]);
    expect(checkAuditSettings({ ...settings, auditLogRequests: ["writes", "Deleterange"] })).toEqual([
      "--audit-log-requests: writes is neither a kind of requests nor an operation",
      "--audit-log-requests: Deleterange is neither a kind of requests nor an operation",
    ]);
  });

  it("need a file", () => {
    const without = {
      ...settings,
      auditLog: undefined,
      auditLogSubject: "on",
      auditLogWhenBehind: "refuse",
    } as const;
    expect(checkAuditSettings(without)).toEqual([
      "--audit-log-subject on needs --audit-log",
      "--audit-log-when-behind refuse needs --audit-log",
    ]);
  });
});
