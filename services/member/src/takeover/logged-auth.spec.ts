import { compareSync, hashSync } from "bcryptjs";
import { etcdserverpb } from "@quorate/protocol";
import { authCommandOf } from "./logged-auth";

describe("a change of a password in etcd's log", () => {
  const hashedPassword = Buffer.from(hashSync("new", 4)).toString("base64");

  it.each([
    ["the password, as etcd 3.4 logs it", { password: "new" }, ["new"]],
    ["its hash, as later versions log it", { hashedPassword }, ["new"]],
    ["neither", {}, []],
  ])("has %s", (_what, fields, accepted) => {
    const data = etcdserverpb.AuthUserChangePasswordRequest.encode({ name: "ann", ...fields }).finish();
    const { passwordHash } = authCommandOf("user-change-password", data) as { readonly passwordHash: string };
    expect(["", "new"].filter((password) => compareSync(password, passwordHash))).toEqual(accepted);
  });
});
