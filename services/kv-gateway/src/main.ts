import { runStateless } from "@quorate/service";
import { startFollowingHome } from "./follow-home";
import { parseGatewayOptions } from "./options";

runStateless("quorate-kv-gateway", parseGatewayOptions, startFollowingHome);
