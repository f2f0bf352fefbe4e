import { execFileSync } from "node:child_process";
import { bytesToArg } from "../../terminal/arg-bytes";
import { revertUndoCommand } from "./revert-undo";

it("the command that takes an undo back has its keys and its connection, but no secret", () => {
  const words = [
    ...[
      "undelete",
      "--prefix",
      "--range-end",
      "a://b@c",
      "--as-of",
      "10 minutes ago",
      "--plan=history-1-2-abcd",
      "--yes",
      "--replace",
      "/r",
    ],
    ...[
      "--user",
      "root:secret",
      "--password=secret",
      "--nats-url",
      "nats://a:se@cret@h:1,nats://h:2",
      "--",
      "-my://key@ 1",
    ],
  ];
  expect(revertUndoCommand(words, 77).replace(/.*?undelete/, "undelete")).toBe(
    "undelete --prefix --range-end a://b@c --replace /r --user root --nats-url nats://h:1,nats://h:2 --as-of 77 --yes -- '-my://key@ 1'",
  );
});

it("the command that takes an undo back keeps the path of the backups, and hides a login without a scheme", () => {
  const words = ["undelete", "--from", "file:///backups@m1", "--nats-url=a:secret@h:1,b:secret@h:2"];
  expect(revertUndoCommand(words, 7)).toMatch(
    / --from file:\/\/\/backups@m1 --nats-url=h:1,h:2 --as-of 7 --yes$/,
  );
});

it("a shell reads the same bytes from the command that takes an undo back", () => {
  const key = Buffer.concat([Buffer.from("it's \\ é\t\n\u001ba"), Buffer.of(0xff, 0x31)]);
  const [, word] = /undelete (.*) --as-of/.exec(revertUndoCommand(["undelete", bytesToArg(key)], 7))!;
  expect(word).toMatch(/^[ -~]+$/);
  expect(execFileSync("bash", ["-c", `printf %s ${word}`])).toEqual(key);
});
