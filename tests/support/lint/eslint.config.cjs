// ESLint's recommended rules. tests/run sets NODE_PATH to the packages of package.json.
module.exports = [
  require("@eslint/js").configs.recommended,
  { files: ["**/*.js"], languageOptions: { sourceType: "script", globals: require("globals").browser } },
];
