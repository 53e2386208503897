{{- /* Finds the files of each service in config-repo, by the rules of the config server. A template
can only return text, so each of these returns JSON. Paths are relative to config-repo, whose top is
the folder ".". */}}

{{- /* Returns the items of a list, or of a text with commas: Spring accepts both forms. */}}
{{- define "spring.list" }}
{{- $items := list }}
{{- range join "," . | splitList "," }}
  {{- $items = append $items (trim .) }}
{{- end }}
{{- compact $items | toJson }}
{{- end }}

{{- /* Returns the regular expression of a pattern with the wildcards * and **. It matches a path
that has a slash in front. As on the server, a/** does not match a itself. */}}
{{- define "spring.pattern" }}
{{- $pattern := printf "/%s" . | clean | regexQuoteMeta }}
{{- printf "^%s$" $pattern | replace `/\*\*$` "/.+$" | replace `/\*\*/` "/(.+/)?" | replace `\*` "[^/]*" }}
{{- end }}

{{- /* Returns the paths of all files. */}}
{{- define "spring.paths" }}
{{- $paths := dict }}
{{- range $path, $_ := .Files.Glob "config-repo/**" }}
  {{- $_ := set $paths (trimPrefix "config-repo/" $path) true }}
{{- end }}
{{- keys $paths | sortAlpha | toJson }}
{{- end }}

{{- /* Returns the folders that the server searches for these names and profiles. Of two files with
the same name, the one in the later folder wins. */}}
{{- define "spring.folders" }}
{{- $existing := keys .pathsByFolder | sortAlpha }}
{{- $folders := list "." }}
{{- range $searchPath := .searchPaths }}
  {{- range $profile := $.profiles }}
    {{- range $name := $.names }}
      {{- $filled := $searchPath | replace "{application}" $name | replace "{profile}" $profile }}
      {{- if contains "{" $filled }}
        {{- fail (printf "searchPaths: %s has a placeholder other than {application} and {profile}: write its value instead" $searchPath) }}
      {{- end }}
      {{- $pattern := include "spring.pattern" $filled }}
      {{- range $existing }}
        {{- if regexMatch $pattern (printf "/%s" .) }}
          {{- $folders = append $folders . }}
        {{- end }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- uniq $folders | toJson }}
{{- end }}

{{- /* Returns the files of a `folder` that have one of the `names`, with or without a profile. Of
these, the `active` ones count even if no profile group activates further profiles. */}}
{{- define "spring.named" }}
{{- $patterns := list }}
{{- $activeStems := .names }}
{{- range $name := .names }}
  {{- $patterns = append $patterns (regexQuoteMeta $name) }}
  {{- range $.profiles }}
    {{- $activeStems = append $activeStems (printf "%s-%s" $name .) }}
  {{- end }}
{{- end }}
{{- $extensions := ternary "ya?ml|properties|xml" "ya?ml|properties" .isLikeServer }}
{{- $own := printf `^(%s)(-\S+)?[.](%s)$` (join "|" $patterns) $extensions }}
{{- $elsewhere := printf "-(%s)[.][a-z]+$" (join "|" .others) }}
{{- $files := list }}
{{- $active := list }}
{{- range $path := dig .folder list .pathsByFolder }}
  {{- $file := base $path }}
  {{- if regexMatch $own $file }}
    {{- $isActive := has (trimSuffix (ext $file) $file) $activeStems }}
    {{- $isElsewhere := and $.others (regexMatch $elsewhere $file) }}
    {{- /* An active file may end like those of another environment, as aws-dev ends like dev. */}}
    {{- if or (not $isElsewhere) (and $isActive $.isLikeServer) }}
      {{- $files = append $files $path }}
    {{- end }}
    {{- if $isActive }}
      {{- $active = append $active $path }}
    {{- end }}
  {{- end }}
{{- end }}
{{- dict "files" $files "active" $active | toJson }}
{{- end }}

{{- /* Returns what the file at `path` may load by spring.config.import. That property has many
spellings, and a file too many does no harm. So if the file has a key `import`, each relative path
in it counts. */}}
{{- define "spring.imports" }}
{{- $text := .root.Files.Get (printf "config-repo/%s" .path) }}
{{- $text = regexReplaceAll `(?m)^\s*#.*` $text "" }}
{{- $files := list }}
{{- if regexMatch `\bimport(\[\d+\])?["']?\s*[:=]` $text }}
  {{- range $word := regexFindAll `[\w./-]+` $text -1 | uniq }}
    {{- $target := printf "%s/%s" (dir $.path) $word | clean }}
    {{- $search := dict }}
    {{- if regexMatch `^[^/].*/$` $word }}
      {{- $search = dict "folder" $target }}
    {{- else if regexMatch `^[^/].*[.](ya?ml|properties|xml)$` $word }}
      {{- $search = dict "folder" (dir $target) "names" (base $target | trimSuffix (ext $target) | list) }}
    {{- end }}
    {{- if $search }}
      {{- $search = mergeOverwrite (omit $ "root") $search }}
      {{- $files = concat $files (include "spring.named" $search | fromJson).files }}
    {{- end }}
  {{- end }}
{{- end }}
{{- toJson $files }}
{{- end }}

{{- /* Takes the chart as `root`, the `searchPaths` and a service's `name`, and returns:
  names, profiles   what Spring must look for
  locations         the folders in which it must look, in the server's order
  active            the files that it finds there even without profile groups
  files             all files that the service gets
Without search paths, a service gets only the YAML and properties files at the top that have its
names. */}}
{{- define "spring.service" }}
{{- $values := .root.Values }}
{{- $service := get $values.services .name }}
{{- $ownNames := include "spring.list" ($service.configName | default .name) | fromJsonArray }}
{{- $names := prepend $ownNames "application" | uniq }}
{{- $environment := toString $values.environment }}
{{- $profiles := join "," ($service.profiles | default $environment) | replace "{environment}" $environment }}
{{- $profiles = include "spring.list" $profiles | fromJsonArray }}
{{- $searchPaths := include "spring.list" .searchPaths | fromJsonArray }}
{{- $paths := include "spring.paths" .root | fromJsonArray }}
{{- $pathsByFolder := dict }}
{{- range $paths }}
  {{- $_ := set $pathsByFolder (dir .) (append (dig (dir .) list $pathsByFolder) .) }}
{{- end }}
{{- $others := without $values.environments $values.environment }}
{{- $search := dict "root" .root "pathsByFolder" $pathsByFolder "names" $names "profiles" $profiles "others" $others }}
{{- $_ := set $search "isLikeServer" (not (empty $searchPaths)) }}

{{- $files := list }}
{{- $active := list }}
{{- $locations := list "." }}
{{- $where := dict "pathsByFolder" $pathsByFolder "searchPaths" $searchPaths "names" $ownNames "profiles" $profiles }}
{{- range $folder := include "spring.folders" $where | fromJsonArray }}
  {{- $named := include "spring.named" (set $search "folder" $folder) | fromJson }}
  {{- $files = concat $files $named.files }}
  {{- $active = concat $active $named.active }}
  {{- if $named.files }}
    {{- $locations = append $locations $folder | uniq }}
  {{- end }}
{{- end }}

{{- /* Templates have no `while`. The list grows during the loop, but never beyond all paths. */}}
{{- range $index := until (len $paths) }}
  {{- if and $searchPaths (lt $index (len $files)) }}
    {{- $imports := include "spring.imports" (set $search "path" (index $files $index)) | fromJsonArray }}
    {{- $files = concat $files $imports | uniq }}
  {{- end }}
{{- end }}

{{- range $wanted := include "spring.list" $service.files | fromJsonArray }}
  {{- $pattern := include "spring.pattern" $wanted }}
  {{- $matches := list }}
  {{- range $paths }}
    {{- if regexMatch $pattern (printf "/%s" .) }}
      {{- $matches = append $matches . }}
    {{- end }}
  {{- end }}
  {{- if not $matches }}
    {{- fail (printf "services.%s.files: %s matches no file in config-repo: write the path from the top of the repository" $.name $wanted) }}
  {{- end }}
  {{- $files = concat $files $matches | uniq }}
{{- end }}
{{- dict "names" $names "profiles" $profiles "locations" $locations "active" $active "files" $files | toJson }}
{{- end }}
