import type { ConnectionFlags } from "./cluster-address";
import { resolveCredentials } from "./credentials";

const ask = (user: string): Promise<string> => Promise.resolve(`typed by ${user}`);

describe("credentialsOf", () => {
  it.each<[string, Pick<ConnectionFlags, "user" | "password">, NodeJS.ProcessEnv, string | undefined]>([
    ["nobody", {}, {}, undefined],
    ["a variable for a password without a user", {}, { ETCDCTL_PASSWORD: "p" }, undefined],
    ["--user with the password", { user: "a:b:c" }, { ETCDCTL_PASSWORD: "env" }, "a b:c"],
    ["--password", { user: "ann", password: "p" }, { QUORATE_PASSWORD: "env" }, "ann p"],
    ["a colon in the name if the password stands apart", { user: "a:b", password: "p" }, {}, "a:b p"],
    ["etcdctl's variables", {}, { ETCDCTL_USER: "ann", ETCDCTL_PASSWORD: "p" }, "ann p"],
    ["our variable before etcdctl's", {}, { QUORATE_USER: "ann:p", ETCDCTL_USER: "bob:q" }, "ann p"],
    ["--user with a password in a variable", { user: "ann" }, { QUORATE_PASSWORD: "p" }, "ann p"],
    ["what is typed if there is no password", { user: "ann" }, {}, "ann typed by ann"],
  ])("takes %s", async (_title, flags, env, expected) => {
    const found = await resolveCredentials(flags, env, ask);
    expect(found && "user" in found ? `${found.user} ${found.password}` : undefined).toBe(expected);
  });

  it("asks only once, because a command may connect twice", async () => {
    let asked = 0;
    const count = (): Promise<string> => Promise.resolve(`${(asked += 1)}`);
    for (let connection = 0; connection < 2; connection += 1)
      expect(await resolveCredentials({ user: "carl" }, {}, count)).toEqual({ user: "carl", password: "1" });
  });

  it("refuses a password without a user, and a user without a name", async () => {
    await expect(resolveCredentials({ password: "p" }, {}, ask)).rejects.toThrow("--password needs --user.");
    await expect(resolveCredentials({ user: ":p" }, {}, ask)).rejects.toThrow("--user has no name");
  });
});
