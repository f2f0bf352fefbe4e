import type { TlsFilesError } from "@quorate/service";
import { failure, type Finding } from "./finding";

/** The start ends with the same message. */
export function filesFinding({ flag = "certificates", message }: TlsFilesError): Finding {
  return failure(flag, { text: message, remedy: "Give a valid file that this user can read." });
}
