import { compareWalks, USUAL } from "./compare-walks";

/** Added by `MEMBERSHIP_WALKS=all`. Each costs about two minutes of processor time. */
const MORE_WALKS = [
  { ...USUAL, hasTls: false, hasUsers: false },
  { ...USUAL, hasTls: true, hasUsers: false, removes: "follower" },
  { ...USUAL, hasTls: false, hasUsers: true, removes: "follower", restartsAll: true },
] as const;

compareWalks([
  { ...USUAL, hasTls: true, hasUsers: true },
  ...(process.env["MEMBERSHIP_WALKS"] === "all" ? MORE_WALKS : []),
]);
