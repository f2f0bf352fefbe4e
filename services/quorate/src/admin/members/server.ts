// A dynamic import of the package itself would make every command load all that the package exports.
import { runMember } from "@quorate/member";

export { runMember };
