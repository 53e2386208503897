#!/bin/sh
# An application that watches its mode. It notes each bad mode that it reads, and fails 10 s later:
#
#   unready   It stops answering until the mode is good again.
#   hang      It stops answering for good.
#   crash     It exits, and cannot start on that mode.
file=/etc/quorate/web/mode
grep -q crash $file && exit 1
mkdir /www
httpd -p 8080 -h /www
while :; do
  read -r mode <$file
  case $mode in
    unready | hang | crash)
      touch /notes/exposed
      [ ! -e /www/ok ] || sleep 10
      rm -f /www/ok
      [ "$mode" != crash ] || exit 1
      [ "$mode" != hang ] || exec sleep 86400
      ;;
    *) touch /www/ok ;;
  esac
  sleep 1
done
