import { changeAuth, INITIAL_AUTH_STATE, type AuthCommand, type AuthState } from "@quorate/auth";
import { healthToken, userOfHealthToken } from "./health-token";

const changed = (state: AuthState, command: AuthCommand): AuthState =>
  changeAuth(state, command) as AuthState;
const state = ["ann", "bob"].reduce(
  (before, name) => changed(before, { action: "user-add", name, passwordHash: "hash", noPassword: false }),
  INITIAL_AUTH_STATE,
);
const token = healthToken(state, state.users.get("ann")!, 0);

describe("a token for health", () => {
  it("names its user for an hour", () => {
    expect(userOfHealthToken(state, token, 3_600_000)).toBe("ann");
    expect(userOfHealthToken(state, token, 3_600_001)).toBeUndefined();
  });

  it("can't be given another user or end", () => {
    const bob = Buffer.from("bob").toString("base64url");
    for (const forged of [
      token.replace(/\.\w+/, `.${bob}`),
      token.replace(".3600000.", ".9600000."),
      "health",
    ])
      expect(userOfHealthToken(state, forged, 0)).toBeUndefined();
  });

  it("ends with the password, and with the key of tokens", () => {
    const other = changed(state, { action: "user-change-password", name: "ann", passwordHash: "other" });
    expect(userOfHealthToken(other, token, 0)).toBeUndefined();
    expect(userOfHealthToken({ ...state, tokenKey: "01" }, token, 0)).toBeUndefined();
  });
});
