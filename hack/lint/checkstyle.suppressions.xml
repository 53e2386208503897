<?xml version="1.0"?>
<!DOCTYPE suppressions PUBLIC "-//Checkstyle//DTD SuppressionFilter Configuration 1.2//EN"
  "https://checkstyle.org/dtds/suppressions_1_2.dtd">
<suppressions>
  <!-- Test programs are single files, which have no folders for their packages. -->
  <suppress checks="PackageDeclaration" files="/(sdk/contract|tests)/"/>
</suppressions>
