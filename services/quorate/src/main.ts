// Each of these three is a part of the bundle, which is loaded only when it is called.
import { runMember } from "@quorate/member";
import { reportAnyFailure, runCommandLine as runAnyCommand, runEtcdTool } from "./run-any-command";
import { runCommandLine as runEtcdctlCommand } from "./run-etcdctl-command";
import { calledName } from "./called-name";
import { chooseStart } from "./choose-start";
import { etcdVersionText } from "./etcd-version";
import { limitYoungGeneration } from "./young-generation";

const start = chooseStart(process.argv.slice(2), calledName());
if (start.kind === "etcd-version") console.log(etcdVersionText());
else if (start.kind === "member") {
  limitYoungGeneration();
  runMember(start.flags, process.env).catch((error: unknown) => reportAnyFailure(error));
} else if (start.kind === "etcdctl") runEtcdctlCommand();
else if (start.kind === "etcd-tool") runEtcdTool(start.name);
else runAnyCommand();
