"use strict";
// The program learns from the name of this file what it stands in for. An npm package can't hold a link.
require("./quorate.js");
