import { ByteArena } from "@quorate/base";

/** Memory for the rows of all batches. Clearing a new chunk for each batch would cost more than a put. */
export const ROWS = new ByteArena();
