vault {
  retry {}
}
