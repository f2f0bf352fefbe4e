import { utf8 } from "@quorate/base";
import { AccessControl } from "./access-control";
import { authVersionOf, changeAuth, INITIAL_AUTH_STATE, type AuthState } from "./auth-state";
import type { AuthCommand, Caller } from "./types";
import { WatchRights } from "./watch-rights";

const range = { key: utf8("a"), rangeEnd: undefined };
const add = (name: string): AuthCommand => ({
  action: "user-add",
  name,
  passwordHash: "",
  noPassword: false,
});
const GRANT: AuthCommand = { action: "user-grant-role", name: "ann", role: "reader" };
const DELETE: AuthCommand = { action: "user-delete", name: "ann" };
const PASSWORD: AuthCommand = { action: "user-change-password", name: "ann", passwordHash: "x" };
const ENABLE: AuthCommand = { action: "enable", tokenKey: "00" };
const SETUP: readonly AuthCommand[] = [
  add("root"),
  { action: "user-grant-role", name: "root", role: "root" },
  { action: "role-add", name: "reader" },
  { action: "role-grant-permission", name: "reader", permission: { access: "read", ...range } },
  add("ann"),
  GRANT,
  ENABLE,
];

function changed(state: AuthState, commands: readonly AuthCommand[]): AuthState {
  return commands.reduce((before, command) => changeAuth(before, command) as AuthState, state);
}

const ON = changed(INITIAL_AUTH_STATE, SETUP);
const LOGINS: Readonly<Record<string, Caller>> = {
  simple: { user: "ann", revision: undefined, since: ON.users.get("ann")!.since },
  jwt: { user: "ann", revision: ON.revision, since: undefined },
  certificate: { user: "ann", revision: undefined, since: undefined },
};

describe("WatchRights", () => {
  // Each row has the changes between two checks, and the logins whose open watch ends.
  it.each<readonly [string, readonly AuthCommand[], readonly string[]]>([
    ["another user is added", [add("bob")], []],
    ["the password changes, and then something else", [PASSWORD, add("bob")], ["simple"]],
    ["something else changes, and then the password", [add("bob"), PASSWORD], ["simple"]],
    ["authentication is turned off and on", [{ action: "disable" }, ENABLE], []],
    [
      "the role is revoked",
      [{ action: "user-revoke-role", name: "ann", role: "reader" }],
      Object.keys(LOGINS),
    ],
    ["the user is deleted", [DELETE], Object.keys(LOGINS)],
    ["a new user gets the name and the role", [DELETE, add("ann"), GRANT], ["simple", "jwt"]],
  ])("ends an open watch only if its user may no longer read: %s", (_what, commands, ended) => {
    const isEnded = (name: string): boolean => {
      const rights = new WatchRights(() => LOGINS[name]!);
      expect(rights.checkNewWatch(new AccessControl(ON), [range])).toBeUndefined();
      return rights.checkOpenWatch(new AccessControl(changed(ON, commands)), [range]) !== undefined;
    };
    expect(Object.keys(LOGINS).filter(isEnded)).toEqual(ended);
  });

  it("refuses a new watch with a login that has ended, and keeps the open one", () => {
    const rights = new WatchRights(() => LOGINS["jwt"]!);
    rights.checkNewWatch(new AccessControl(ON), [range]);
    const later = new AccessControl(changed(ON, [add("bob")]));
    expect(rights.checkNewWatch(later, [range])).toBe("auth-revision-old");
    expect(rights.checkOpenWatch(later, [range])).toBeUndefined();
  });
});

it("the version of users and roles grows with every change", () => {
  let state = INITIAL_AUTH_STATE;
  for (const command of [...SETUP, PASSWORD, { action: "disable" } as const, ENABLE]) {
    const next = changed(state, [command]);
    expect(authVersionOf(next)).toBeGreaterThan(authVersionOf(state));
    state = next;
  }
});
