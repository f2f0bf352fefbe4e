import { utf8 } from "@quorate/base";
import { AccessControl } from "./access-control";
import { decodeAuth, encodeAuth } from "./auth-bytes";
import { changeAuth, INITIAL_AUTH_STATE, type AuthState } from "./auth-state";
import type { Access, AuthCommand, Caller, KeyPermission } from "./types";

const password = (name: string): AuthCommand => ({
  action: "user-add",
  name,
  passwordHash: `hash of ${name}`,
  noPassword: false,
});
const permission = (access: Access, key: string, rangeEnd?: string): KeyPermission => ({
  access,
  key: utf8(key),
  rangeEnd: rangeEnd === undefined ? undefined : utf8(rangeEnd),
});
const withRoot: readonly AuthCommand[] = [
  password("root"),
  { action: "user-grant-role", name: "root", role: "root" },
];

/** The state after all commands, which must succeed. */
function after(...commands: readonly (AuthCommand | readonly AuthCommand[])[]): AuthState {
  return commands.flat().reduce<AuthState>((state, command) => {
    const next = changeAuth(state, command);
    expect(next).not.toHaveProperty("code");
    return next as AuthState;
  }, INITIAL_AUTH_STATE);
}

describe("the key of tokens", () => {
  const set = (tokenKey: string, replaces: boolean): AuthCommand => ({
    action: "set-token-key",
    tokenKey,
    replaces,
  });

  it("is the first one that a restored cluster gets", () => {
    const restored: AuthCommand = { action: "enable", tokenKey: "" };
    const state = after(withRoot, restored, set("01", false), set("02", false));
    expect(state).toEqual({ ...after(withRoot, restored), tokenKey: "01" });
  });

  it("ends all logins when it is replaced", () => {
    const enable: AuthCommand = { action: "enable", tokenKey: "01" };
    const { revision, users } = after(withRoot, enable);
    const access = new AccessControl(after(withRoot, enable, set("02", true)));
    expect(access.state.tokenKey).toBe("02");
    const logins = [
      { revision, since: undefined },
      { revision: undefined, since: users.get("root")!.since },
    ];
    const codes = logins.map((login) => access.checkUser({ user: "root", ...login })?.code);
    expect(codes).toEqual(["auth-revision-old", "invalid-auth-token"]);
  });

  it("isn't set while authentication is off", () => {
    expect(after(withRoot, set("01", true))).toEqual(after(withRoot));
  });
});

describe("users and roles", () => {
  it.each([
    ["enable", {}, "root-user-missing"],
    ["user-add", { name: "" }, "user-name-empty"],
    ["user-add", { name: "ann" }, "user-exists"],
    ["user-delete", { name: "nobody" }, "user-not-found"],
    ["user-change-password", { name: "nobody" }, "user-not-found"],
    ["user-grant-role", { name: "nobody", role: "r" }, "user-not-found"],
    ["user-grant-role", { name: "ann", role: "nothing" }, "role-not-found"],
    ["user-revoke-role", { name: "ann", role: "root" }, "role-not-granted"],
    ["role-add", { name: "" }, "role-name-empty"],
    ["role-add", { name: "r" }, "role-exists"],
    ["role-delete", { name: "nothing" }, "role-not-found"],
    ["role-grant-permission", { name: "r", permission: undefined }, "permission-not-given"],
    ["role-grant-permission", { name: "r", permission: permission("read", "") }, "invalid-auth-management"],
    [
      "role-grant-permission",
      { name: "r", permission: permission("read", "b", "a") },
      "invalid-auth-management",
    ],
    ["role-grant-permission", { name: "nothing", permission: permission("read", "a") }, "role-not-found"],
    [
      "role-revoke-permission",
      { name: "r", range: { key: utf8("a"), rangeEnd: undefined } },
      "permission-not-granted",
    ],
  ])("refuse %s %j: %s", (action, fields, code) => {
    const state = after(password("ann"), { action: "role-add", name: "r" });
    expect(changeAuth(state, { action, ...fields } as AuthCommand)).toEqual({ code });
  });

  it("keep a way to turn authentication off", () => {
    const state = after(withRoot, { action: "enable", tokenKey: "k" });
    const commands: readonly AuthCommand[] = [
      { action: "user-delete", name: "root" },
      { action: "user-revoke-role", name: "root", role: "root" },
      { action: "role-delete", name: "root" },
    ];
    for (const command of commands)
      expect(changeAuth(state, command)).toEqual({ code: "invalid-auth-management" });
    expect(changeAuth(after(password("root")), { action: "enable", tokenKey: "k" })).toEqual({
      code: "root-role-missing",
    });
    expect(after(withRoot, { action: "enable", tokenKey: "k" }, { action: "disable" }).isEnabled).toBe(false);
  });

  it("count each change, but nothing that changes nothing", () => {
    const role: AuthCommand = { action: "role-add", name: "r" };
    const grant: AuthCommand = { action: "user-grant-role", name: "root", role: "r" };
    const enable: AuthCommand = { action: "enable", tokenKey: "k" };
    const commands: readonly AuthCommand[] = [
      ...withRoot,
      role,
      grant,
      grant,
      enable,
      enable,
      { action: "disable" },
    ];
    const revisions = commands.map((_command, at, all) => after(all.slice(0, at + 1)).revision);
    expect(revisions).toEqual([2, 3, 4, 5, 5, 5, 5, 6]);
  });

  it("lose a deleted role, and replace a permission for the same keys", () => {
    const grant = (access: Access): AuthCommand => ({
      action: "role-grant-permission",
      name: "r",
      permission: permission(access, "a", "b"),
    });
    const state = after(password("ann"), { action: "role-add", name: "r" }, grant("read"), grant("write"), {
      action: "user-grant-role",
      name: "ann",
      role: "r",
    });
    expect(state.roles.get("r")?.permissions).toEqual([permission("write", "a", "b")]);
    expect(
      (changeAuth(state, { action: "role-delete", name: "r" }) as AuthState).users.get("ann")?.roles,
    ).toEqual([]);
  });

  it("are read as they were written", () => {
    const state = after(
      withRoot,
      password("ann"),
      { action: "role-add", name: "r" },
      { action: "role-grant-permission", name: "r", permission: permission("read", "a", "\0") },
      { action: "role-grant-permission", name: "r", permission: permission("read-write", "b", undefined) },
      { action: "enable", tokenKey: "abcd" },
    );
    expect(decodeAuth(encodeAuth(state))).toEqual({ ...state, format: 1 });
  });
});

describe("a caller", () => {
  const grant = (access: Access, key: string): AuthCommand => ({
    action: "role-grant-permission",
    name: "r",
    permission: permission(access, key),
  });
  const state = after(
    withRoot,
    password("ann"),
    { action: "role-add", name: "r" },
    { action: "user-grant-role", name: "ann", role: "r" },
    grant("read", "r"),
    grant("write", "w"),
    grant("read-write", "b"),
    { action: "enable", tokenKey: "k" },
  );
  const ann: Caller = { user: "ann", revision: undefined, since: undefined };

  it.each([
    ["r", undefined, "permission-denied"],
    ["w", "permission-denied", undefined],
    ["b", undefined, undefined],
    ["x", "permission-denied", "permission-denied"],
  ])("may read or write %s as the roles say: %s, %s", (key, read, write) => {
    const access = new AccessControl(state);
    expect(access.checkRead(ann, { key: utf8(key), rangeEnd: undefined })?.code).toBe(read);
    expect(access.checkWrite(ann, { key: utf8(key), rangeEnd: undefined })?.code).toBe(write);
    expect(
      access.checkWrite({ ...ann, user: "root" }, { key: utf8(key), rangeEnd: undefined }),
    ).toBeUndefined();
  });

  it.each([
    ["nobody", undefined, "user-name-empty"],
    ["somebody without a login", { ...ann, user: "" }, "user-name-empty"],
    ["a deleted user", { ...ann, user: "bob" }, "user-not-found"],
    ["a user whose password has changed", { ...ann, since: 1 }, "invalid-auth-token"],
    ["a login from before the last change", { ...ann, revision: state.revision - 1 }, "auth-revision-old"],
    ["a user without the role root", { ...ann, revision: state.revision }, "permission-denied"],
    ["root", { ...ann, user: "root" }, undefined],
  ])("is refused what only root may do: %s", (_who, caller, code) => {
    expect(new AccessControl(state).checkRoot(caller)?.code).toBe(code);
    expect(new AccessControl({ ...state, isEnabled: false }).checkRoot(caller)).toBeUndefined();
  });
});
