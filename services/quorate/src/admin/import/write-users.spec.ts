import { decodeUtf8, utf8 } from "@quorate/base";
import type { KeyRange, QuorateClient } from "@quorate/client";
import { writeUsers } from "./write-users";

describe("writeUsers", () => {
  it.each<[string, string, string | undefined, (string | undefined)[][]]>([
    ["root", "", "\0", []],
    ["root", "a", "b", [["a", "b"]]],
    ["other", "a", undefined, [["a", undefined]]],
    ["other", "a", "", [["a", "\0"]]],
    ["other", "", "\0", [["\0", "\0"]]],
    ["other", "", "b", [["\0", "b"]]],
    ["other", "", undefined, []],
    ["other", "b", "a", []],
  ])(
    "grants the role %s the keys from %j to %j in a form that servers take",
    async (name, start, end, expected) => {
      const granted: KeyRange[] = [];
      const none = (): Promise<string[]> => Promise.resolve([]);
      const grantPermission = (_role: string, _access: string, range: KeyRange): number =>
        granted.push(range);
      const client = { auth: { roles: none, users: none, addRole: none, grantPermission } };
      const permissions = [
        { access: "read" as const, start: utf8(start), ...(end !== undefined && { end: utf8(end) }) },
      ];
      await writeUsers(client as unknown as QuorateClient, {
        authentication: false,
        users: [],
        roles: [{ name, permissions }],
      });
      expect(granted.map((range) => [decodeUtf8(range.start), range.end && decodeUtf8(range.end)])).toEqual(
        expected,
      );
    },
  );
});
