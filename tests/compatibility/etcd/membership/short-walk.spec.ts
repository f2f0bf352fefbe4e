import { compareWalks, USUAL } from "./compare-walks";

compareWalks([{ ...USUAL, hasTls: false, hasUsers: false, sizes: [1, 2] }]);
