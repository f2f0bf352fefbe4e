import { parseClusterName } from "@quorate/protocol";
import { ApplicationInboxes } from "./application-inboxes";

const inboxes = new ApplicationInboxes(parseClusterName("c"), [
  { name: "shop", roles: ["client"], publicKey: "USHOP" },
  { name: "till", roles: ["client"], user: "till.1", password: "secret" },
  { name: "backup", roles: ["backup"], publicKey: "UBACKUP" },
]);

describe("ApplicationInboxes", () => {
  it.each([
    [{ nkey: "USHOP", sig: "s", jwt: "", no_responders: true }, "quorate.c.inbox.USHOP."],
    [{ user: "till.1", pass: "p" }, "quorate.c.inbox.till%2e1."],
  ])("finds the inboxes of %j", (login, prefix) => expect(inboxes.findInboxPrefix(login)).toBe(prefix));

  it.each([
    {},
    { nkey: "UBACKUP" },
    { user: "USHOP" },
    { nkey: ["USHOP"] },
    { nkey: "UBACKUP", user: "till.1" },
    { nkey: "USHOP", NKEY: "UBACKUP" },
    { nkey: "USHOP", "n\u212aey": "UBACKUP" },
    { nkey: "USHOP", jwt: "j" },
  ])("leaves %j to the broker", (login) => expect(inboxes.findInboxPrefix(login)).toBeUndefined());
});
