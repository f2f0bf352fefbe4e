import { roleCommand } from "./role-commands";

it.each(["--prefix", "--from-key"])(
  "grants no empty key with %s, as from an unset variable",
  async (flag) => {
    const granting = roleCommand("quorate").parseAsync(["grant-permission", "r", "read", "", flag], {
      from: "user",
    });
    await expect(granting).rejects.toThrow("--all");
  },
);
